package clusters

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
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
		if _, err := provision.RotateCA(l.context(), l.cluster, l.opts, ""); err == nil || !strings.Contains(err.Error(), cause) {
			t.Fatalf("got %v, want %q", err, cause)
		}
	}
	write("/proc/stat", "btime 1\n")
	write("/proc/7/comm", "kube-apiserver\n")
	write("/proc/7/stat", "7 (x)"+strings.Repeat(" 0", 30))
	write("/proc/7/cgroup", "0::/user.slice/session-1.scope\n")
	write("/proc/7/status", "Uid:\t0\t0\t0\t0\n")
	write("/proc/7/cmdline", "kube-apiserver\x00--etcd-cafile=/ca.crt\x00--etcd-certfile=/apiserver-etcd-client.crt\x00")
	give("ca.crt")
	give("apiserver-etcd-client.crt")
	stops("/ca.crt lacks the new CA")
	write("/proc/7/comm", "apiserver\n")
	write("/proc/7/cmdline", "kube-apiserver\x00--etcd-cafile=/ca.crt\x00--etcd-certfile=/apiserver-etcd-client.crt\x00--etcd-servers="+l.cluster.Hosts[0].ClientURL())
	stops("controller-0: process 7 has certificate files of its own")
	write("/proc/7/comm", "kube-apiserver\n")
	give("ca.crt")
	stops("it started before /ca.crt got the new CA")
	write("/proc/stat", fmt.Sprintln("btime", time.Now().Unix()))
	stops("/apiserver-etcd-client.crt is not from the new CA")
	give("apiserver-etcd-client.crt")
	if _, err := provision.RotateCA(l.context(), l.cluster, l.opts, ""); err != nil {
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
	status, err := provision.GetStatus(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	const want = "the state of the kube-apiserver cannot be read: the login user cannot become root"
	if got := fmt.Sprint(status.Findings); !strings.Contains(got, want) {
		t.Errorf("the findings are %s, want %q", got, want)
	}
}

// None of the processes can be restarted, so the result of the restore lists those that muster counts as the cluster's.
func TestRestoreKnowsTheProcessesOfTheCluster(t *testing.T) {
	t.Parallel()
	a := newAPIServer(t)
	a.describe("", "")
	a.mustApply()
	a.write("../stat", "btime 4000000000\n")
	const session = "/user.slice/session-1.scope"
	members := "--etcd-servers=" + a.cluster.Hosts[0].ClientURL()
	const record = "\n@process\n77 (x) S 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 5 0\nbtime 1\n0::/system.slice/marker.service\nMainPID=77\nkube-scheduler"
	for i, p := range [][]string{
		{session, "0", "kube-apiserver", "--secure-port=0", members, "--note=" + record},
		{session, "0", "kube-apiserver", "--secure-port=1", "--etcd-servers=http://127.0.0.1:2"},
		{session, "0", "kube-controller-manager", "--kubeconfig=/config"},
		{session, "0", "kube-scheduler", "--master=https://127.0.0.1:1"},
		{session, "0", "kube-scheduler"},
		{session, "1000", "kube-scheduler", "--master=https://127.0.0.1:0"},
		{"/system.slice/docker-1.scope", "0", "kube-apiserver", members},
	} {
		for file, text := range map[string]string{
			"comm": fmt.Sprintf("%.15s\n", p[2]), "stat": "1 (x)" + strings.Repeat(" 0", 30), "cgroup": "0::" + p[0] + "\n", "status": "Uid:\t" + p[1] + "\n",
			"cmdline":     strings.Join(p[2:], "\x00"),
			"root/config": `{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "https://localhost:0"}}]}`,
		} {
			a.write(fmt.Sprintf("../1%d/%s", i, file), text)
		}
	}
	report, err := a.restore(a.saveSnapshot(), agree)
	if err != nil {
		a.fatal(err)
	}
	want := []string{
		"the kube-apiserver on cp (process 16) runs in a container that is no static pod, and muster leaves it alone: restart it and its controllers",
		"restart the kube-apiserver on cp",
		"restart the kube-controller-manager on cp",
		"restart the kube-scheduler on cp (process 14) if it belongs to this cluster: neither --master nor --kubeconfig names its kube-apiserver",
	}
	if got := report.ControlPlane; !slices.Equal(got.Left, want) || got.Failed {
		t.Errorf("got %+v", got)
	}
}
