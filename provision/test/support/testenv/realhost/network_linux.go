package realhost

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// Subnet is what all addresses begin with.
	Subnet = "10.240.0."
	// WorkstationAddress is where the hosts reach a server of the test.
	WorkstationAddress = Subnet + "1"

	isolatedVariable = "MUSTER_TEST_ISOLATED"
	commandLimit     = 20 * time.Minute
)

// Isolated reports whether Isolate has started this process.
func Isolated() bool { return os.Getenv(isolatedVariable) != "" }

// Isolate starts the test program again in namespaces of its own, and returns in that process.
// When it ends, the kernel removes all processes, mounts and interfaces of the hosts.
//
// Tests run the lines of the manual there as root. /run is empty, so that neither reboot nor
// systemctl reaches the systemd of the machine.
func Isolate() error {
	if Isolated() {
		if os.Getpid() != 1 { // the mounts would cover those of the machine
			return fmt.Errorf("%s is set, but Isolate has not started this process", isolatedVariable)
		}
		_, err := output(nil, "", "sh", "-ec", `mount -t tmpfs -o mode=0755 tmpfs /run
mkdir /run/netns
[ ! -e /proc/sysrq-trigger ] || mount --bind -o ro /proc/sysrq-trigger /proc/sysrq-trigger
findmnt -t cgroup2 || mount -t cgroup2 cgroup2 /sys/fs/cgroup
ip link set lo up
ip link add hosts address 02:00:00:00:00:01 up type bridge
ip address add `+WorkstationAddress+`/24 dev hosts
ip route add default dev hosts # without a gateway; a kube-apiserver chooses its address by it`)
		return err
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("hosts in namespaces need root, but the user has ID %d", os.Geteuid())
	}
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := append([]string{"unshare", "--net", "--pid", "--mount-proc", "--kill-child"}, os.Args...)
	return syscall.Exec(unshare, args, append(os.Environ(), isolatedVariable+"=1"))
}

// Apart returns a command that runs the test program with further flags. Its Isolate gives it
// another network, so that several tests can use the same addresses at once.
func Apart(ctx context.Context, flags ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], slices.Concat(os.Args[1:], flags)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, isolatedVariable+"=") })
	cmd.SysProcAttr = ownSession()
	return cmd
}

// ownSession keeps the hosts from starving a process: the kernel may share the processors equally
// among sessions, and each unit of a host is one.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// Workstation is the machine of an administrator, whose SSH key logs in to its hosts as root and
// as admin.
type Workstation struct {
	// Dir is the home directory and the working directory. Its bin is first in PATH.
	Dir string
	t   testing.TB
}

// NewWorkstation returns a workstation with copies of the programs.
func NewWorkstation(t testing.TB, programs ...string) *Workstation {
	t.Helper()
	if !Isolated() {
		t.Fatal("TestMain must call realhost.Isolate")
	}
	w := &Workstation{Dir: t.TempDir(), t: t}
	w.Must(`mkdir bin .ssh
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
for program; do cp "$program" bin; done`, programs...)
	return w
}

// Run runs a bash script without the right to reboot, and returns both its outputs. The error contains them, too.
func (w *Workstation) Run(script string, args ...string) (string, error) {
	env := []string{"HOME=" + w.Dir, "PATH=" + filepath.Join(w.Dir, "bin") + ":" + systemPath}
	shell := []string{"setpriv", "--bounding-set=-sys_boot", "--inh-caps=-sys_boot", "bash", "-euo", "pipefail", "-c", script, "bash"}
	return output(env, w.Dir, append(shell, args...)...)
}

// Must is Run for a script whose failure ends the test.
func (w *Workstation) Must(script string, args ...string) string {
	w.t.Helper()
	out, err := w.Run(script, args...)
	if err != nil {
		w.t.Fatalf("%s: %v", script, err)
	}
	return out
}

// Write creates a file below Dir.
func (w *Workstation) Write(name, content string) {
	w.t.Helper()
	write(w.t, filepath.Join(w.Dir, name), content)
}

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

func output(env []string, dir string, words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env, cmd.Dir, cmd.WaitDelay, cmd.SysProcAttr = env, dir, 10*time.Second, ownSession()
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, out)
	}
	return string(out), err
}

func write(t testing.TB, path, content string) {
	t.Helper()
	mode := os.FileMode(0o644)
	if strings.HasPrefix(content, "#!") {
		mode = 0o755
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), mode); err != nil {
		t.Fatal(err)
	}
}
