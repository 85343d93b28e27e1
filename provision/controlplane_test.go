package provision

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/provision/simulated"
)

// A process that was started by hand is one that muster cannot restart.
func TestRotationStopsBeforeALockOut(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	write := func(name, content string) {
		t.Helper()
		file := l.hosts[0].Path(name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	give := func(name string) {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		write("/proc/7/root/"+name, string(text))
	}
	stops := func(cause string) {
		t.Helper()
		if _, err := RotateCA(l.context(), l.cluster, l.opts, ""); err == nil || !strings.Contains(err.Error(), cause) {
			t.Fatalf("got %v, want %q", err, cause)
		}
	}
	write("/proc/stat", "btime 1\n")
	write("/proc/7/comm", "kube-apiserver\n")
	write("/proc/7/stat", "7"+strings.Repeat(" 0", 30))
	write("/proc/7/cgroup", "0::/user.slice/session-1.scope\n")
	write("/proc/7/status", "Uid:\t0\t0\t0\t0\n")
	if err := os.Symlink("/bin/kube-apiserver", l.hosts[0].Path("/proc/7/exe")); err != nil {
		t.Fatal(err)
	}
	write("/proc/7/cmdline", "kube-apiserver\x00--etcd-cafile=/ca.crt\x00--etcd-certfile=/apiserver-etcd-client.crt\x00")
	give("ca.crt")
	give("apiserver-etcd-client.crt")
	stops("/ca.crt lacks the new CA")
	give("ca.crt")
	stops("it started before /ca.crt got the new CA")
	write("/proc/stat", fmt.Sprintln("btime", time.Now().Unix()))
	stops("/apiserver-etcd-client.crt is not from the new CA")
	give("apiserver-etcd-client.crt")
	if _, err := RotateCA(l.context(), l.cluster, l.opts, ""); err != nil {
		l.fatal(err)
	}
}

func TestAPIServerWithoutRootIsUnknown(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, asUser(false))
	l.load(fmt.Sprintf("kubernetes:\n  apiservers: [{address: 127.0.0.1, ssh: {port: %d, user: ops}}]\n", l.hosts[0].Ports().SSH))
	l.loginAs("ops")
	l.mustApply()
	l.hosts[0].Inject(simulated.Faults{SudoPassword: true})
	status, err := GetStatus(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	const want = "the state of the kube-apiserver cannot be read: the login user cannot become root"
	if got := fmt.Sprint(status.Findings); !strings.Contains(got, want) {
		t.Errorf("the findings are %s, want %q", got, want)
	}
}
