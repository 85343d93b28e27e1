package supervisor

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/test/support/testenv"
)

// The functions share a shell with the scripts that call them: whatever such a
// script may have named its variables, they go on.
func TestFunctionsKeepTheirNames(t *testing.T) {
	for name, host := range hosts(t.TempDir()) {
		text := strings.ReplaceAll(Functions(host)+hostdata.ImageFunctions, section.Functions, "")
		for _, m := range regexp.MustCompile(`(?m)^([a-z_]+)=|^([a-z_]+)\(\)`).FindAllStringSubmatch(text, -1) {
			if set := m[1] + m[2]; !strings.HasPrefix(set, "unit_") && !strings.HasPrefix(set, "image_") && !strings.HasPrefix(set, "process_") {
				t.Errorf("%s: %s is set outside a function", name, set)
			}
		}
	}
}

func hosts(dir string) map[string]desired.Host {
	in := func(name string) string { return filepath.Join(dir, name) }
	return map[string]desired.Host{
		"systemd": {Units: []desired.Unit{{Name: "musterd.service"}}},
		"kubelet": {
			Units:  []desired.Unit{{Name: "etcd", Path: in("etcd.yaml"), Manifest: in("kubernetes/manifests/etcd.yaml")}},
			Member: desired.Member{DataDir: in("data")},
		},
	}
}

// TestPodInAShell runs the kubelet's functions in the shell of this machine,
// with a systemctl that only writes down what it is asked for.
func TestPodInAShell(t *testing.T) {
	testenv.Need(t, "ps")
	dir := t.TempDir()
	host := hosts(dir)["kubelet"]
	systemctl := "#!/bin/sh\necho \"$*\" >>" + filepath.Join(dir, "asked") + "\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o700); err != nil {
		t.Fatal(err)
	}
	run := func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-c", functionsIn(dir, host)+"process_starter() { :; }\nset -eu\n"+script)
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	has := func(want ...string) {
		t.Helper()
		facts := run("unit_facts")
		for _, w := range want {
			if !strings.Contains(facts, w+"\n") {
				t.Errorf("no %s in\n%s", w, facts)
			}
		}
	}
	unit := host.Units[0]
	if err := os.MkdirAll(filepath.Dir(unit.Manifest), 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	has("LoadState=not-found", "ActiveState=inactive")
	write(unit.Manifest, "somebody else's")
	has("LoadState=not-found", "ActiveState=inactive")
	run("unit_stop")
	if _, err := os.Stat(unit.Manifest); err != nil {
		t.Errorf("somebody else's manifest: %v", err)
	}
	write(unit.Path, "ours")
	has("LoadState=loaded", "ActiveState=activating", "NeedDaemonReload=yes", "MainPID=0")
	run("unit_start")
	has("ActiveState=activating", "NeedDaemonReload=no", "UnitFileState=enabled")
	if info, err := os.Stat(unit.Manifest); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the manifest is %v, %v", info, err)
	}

	// A process that is the member's, and one that is another's.
	program := filepath.Join(dir, "etcd")
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(shell)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, content, 0o700); err != nil {
		t.Fatal(err)
	}
	start := func(dataDir string) *exec.Cmd {
		t.Helper()
		c := exec.Command(program, "-c", "read forever", "etcd", "--data-dir="+dataDir)
		if _, err := c.StdinPipe(); err != nil {
			t.Fatal(err)
		}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		return c
	}
	end := func(c *exec.Cmd) {
		_ = c.Process.Kill()
		_ = c.Wait()
	}
	other := start(host.Member.DataDir + "-of-another")
	defer end(other)
	has("ActiveState=activating", "MainPID=0")
	member := start(host.Member.DataDir)
	has("ActiveState=active", "SubState=running", fmt.Sprintf("MainPID=%d", member.Process.Pid))
	if err := os.Remove(unit.Manifest); err != nil {
		t.Fatal(err)
	}
	has("ActiveState=deactivating")
	if got := run("ps() { return 127; }; unit_stop || echo failed"); got != "failed\n" {
		t.Errorf("without ps, the stop of a member that runs has printed %q", got)
	}
	run("unit_stop")
	has("LoadState=loaded", "ActiveState=inactive", "MainPID=0")
	_ = member.Wait()

	member = start(host.Member.DataDir)
	defer end(member)
	run("unit_restart")
	has("ActiveState=activating", "NeedDaemonReload=no", "MainPID=0")
	asked, err := os.ReadFile(filepath.Join(dir, "asked"))
	if want := strings.Repeat("stop kubelet\nstart kubelet\n", 2); err != nil || string(asked) != want {
		t.Errorf("systemctl was called with %q, %v; want %q", asked, err, want)
	}
	if other.ProcessState != nil || syscall.Kill(other.Process.Pid, 0) != nil {
		t.Error("the process of somebody else has ended")
	}
}

// functionsIn returns the functions of a host for this machine, with their files in dir.
func functionsIn(dir string, host desired.Host) string {
	return strings.NewReplacer(kubeletMark, filepath.Join(dir, "mark"), offlineDropIn, filepath.Join(dir, "offline.conf")).Replace(Functions(host))
}

func TestKubeletIsOfflineForOneStart(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"member starts":       {`unit_pid() { echo 1; }`, "offline\nonline\n"},
		"member never starts": {`unit_pid() { :; }`, "offline\nonline\n"},
		"manifest fails":      {`write() { false; }`, "online\nfailed\n"},
		"no control plane":    {`rm kube-apiserver.yaml`, "online\n"},
	} {
		dir := t.TempDir()
		cmd := exec.Command("sh", "-c", functionsIn(dir, hosts(dir)["kubelet"])+`: >kube-apiserver.yaml
sleep() { :; }
write() { :; }
systemctl() { [ "$1" != start ] || if grep -qs PROXY offline.conf; then echo offline; else echo online; fi; }
`+c.script+"\nunit_launch ./etcd.yaml data write || echo failed")
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != c.want {
			t.Errorf("%s: the starts of the kubelet are %q, %v; want %q", name, out, err, c.want)
		}
	}
}

// A script and all its children get the signals of a login session that ends, while the
// kubelet is stopped. The kubelet is started again, and a second script waits for it.
func TestKubeletStartsAfterHangup(t *testing.T) {
	dir := t.TempDir()
	host := hosts(dir)["kubelet"]
	systemctl := `#!/bin/sh
case $1 in
stop) rm "$DIR/active" ;;
start) : >"$DIR/active" ;;
is-active) [ -e "$DIR/active" ] && echo active ;;
esac
`
	// The first script continues when the second one waits.
	sleep := `#!/bin/sh
[ ! -p "$DIR/gate" ] || { echo >"$DIR/gate"; rm "$DIR/gate"; }
exec /bin/sleep "$@"
`
	if err := syscall.Mkfifo(filepath.Join(dir, "gate"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"systemctl": systemctl, "sleep": sleep, "active": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	script := func(text string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", functionsIn(dir, host)+text)
		cmd.Env = append(os.Environ(), "DIR="+dir, "PATH="+dir+":"+os.Getenv("PATH"))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return cmd
	}
	running, output, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	interrupted := script("work() { kill -HUP 0; kill -TERM 0; read -r _ <\"$DIR/gate\"; }\nunit_without_kubelet work")
	interrupted.Stdout = output
	if err := interrupted.Run(); err == nil {
		t.Error("the signals did not reach the script")
	}
	_ = output.Close()
	out, err := script("unit_kubelet").CombinedOutput()
	if err != nil || string(out) != "active\n" {
		t.Errorf("the kubelet is %q, %v", out, err)
	}
	if err := running.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(running); err != nil {
		t.Fatalf("the interrupted script does not end: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "mark")); err == nil {
		t.Error("the mark is still there")
	}
}
