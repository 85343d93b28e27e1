package realhost

import (
	_ "embed" // for boot.sh
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

//go:embed boot.sh
var bootScript string

// power keeps a host running through its reboots.
type power struct {
	mu   sync.Mutex
	boot *boot // nil while the power is off
	cut  bool
	off  chan struct{} // closed when the last boot has ended
}

// boot is one run of systemd.
type boot struct {
	init   *exec.Cmd
	cgroup string
}

func (h *Host) running() *boot {
	h.power.mu.Lock()
	defer h.power.mu.Unlock()
	return h.power.boot
}

func (h *Host) console() string { return filepath.Join(h.dir, "console") }

// Boot starts systemd, and waits for sshd. After a reboot the host starts again by itself, with another boot ID.
func (h *Host) Boot() {
	t := h.w.t
	t.Helper()
	first, err := h.start()
	if err != nil {
		t.Fatal(err)
	}
	h.power.mu.Lock()
	h.power.boot, h.power.cut, h.power.off = first, false, make(chan struct{})
	h.power.mu.Unlock()
	go h.supervise(first, h.power.off)
	for deadline := time.Now().Add(3 * time.Minute); ; <-time.After(300 * time.Millisecond) {
		if _, err = h.Run("systemctl is-active ssh"); err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s does not boot: %v\n%s", h.Name, err, h.w.Must(`cat "$1"`, h.console()))
		}
	}
}

// cgroupScript creates the cgroup of a host. That is outside the limits of the caller, so it gets a
// quarter of the memory, and at least 2 GiB. Where cgroup v2 has no memory controller, a host stays
// within the limit of the caller.
const cgroupScript = `dir=$(mktemp -d -p "$(findmnt -fn -t cgroup2 -o TARGET)" muster-test-XXXXXX)
chmod 0755 "$dir"
quarter=$(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE) / 4))
[ ! -e "$dir/memory.max" ] || echo $((quarter > 2 << 30 ? quarter : 2 << 30)) >"$dir/memory.max"
echo "$dir"`

func (h *Host) start() (*boot, error) {
	cgroup, err := h.w.Run(cgroupScript)
	if err != nil {
		return nil, err
	}
	console, err := os.Create(h.console())
	if err != nil {
		return nil, err
	}
	defer console.Close()
	b := &boot{cgroup: strings.TrimSpace(cgroup)}
	b.init = exec.Command("sh", "-ec", `echo 0 >"$0/cgroup.procs"; exec "$@"`, b.cgroup,
		"nsenter", "--net=/run/netns/"+h.link, "unshare", "--cgroup", "--ipc", "--mount", "--uts", "sh", "-c", bootScript, "boot", h.Path("/"))
	b.init.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Setsid: true}
	b.init.Env, b.init.Stdout, b.init.Stderr = []string{"PATH=" + systemPath}, console, console
	return b, b.init.Start()
}

func (h *Host) supervise(b *boot, off chan<- struct{}) {
	defer close(off)
	for b != nil {
		_ = b.init.Wait() // reports the signal
		_, err := h.w.Run(`find "$1" -type d -delete`, b.cgroup)
		// The kernel reports a reboot in a PID namespace as SIGHUP: reboot(2).
		reboots := b.init.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGHUP
		h.power.mu.Lock()
		b = nil
		if err == nil && reboots && !h.power.cut {
			b, err = h.start()
		}
		if err != nil {
			h.w.t.Errorf("%s: %v", h.Name, err)
			b = nil
		}
		h.power.boot = b
		h.power.mu.Unlock()
	}
}

// Shutdown lets systemd stop all units and turn the power off.
func (h *Host) Shutdown() {
	h.w.t.Helper()
	const powerOff = syscall.Signal(38) // SIGRTMIN+4: systemd(1)
	if err := h.running().init.Process.Signal(powerOff); err != nil {
		h.w.t.Fatal(err)
	}
	select {
	case <-h.power.off:
	case <-time.After(5 * time.Minute):
		h.w.t.Fatalf("%s does not shut down", h.Name)
	}
}

// PowerOff kills all processes of the host.
func (h *Host) PowerOff() {
	h.power.mu.Lock()
	b := h.power.boot
	h.power.cut = true
	h.power.mu.Unlock()
	if b != nil {
		_ = b.init.Process.Kill() // it may have ended
		<-h.power.off
	}
}
