package collector

import (
	"context"
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
)

func componentIn(starter, line string) (Component, bool) {
	return componentOf(processesIn(sectionsOf("§process 7\n§counts 7\n§starter 7\n" + starter +
		"\n§stat 7\n7 (a) b) S" + strings.Repeat(" 0", 18) + " 250 0\n§cmdline 7\n" + strings.ReplaceAll(line, " ", "\x00") +
		"\x00§boot 7\nbtime 1000\n§host-network 7\n"))[0])
}

func TestComponentOfAProcess(t *testing.T) {
	p, ok := componentIn("unit api.service", "/bin/kube-apiserver --etcd-cafile /ca\n\x1b[30m.crt")
	if !ok || p.Unit != "api.service" || p.Pod || p.CA.Path != `/ca\n\x1b[30m.crt` || !p.Started.Equal(time.UnixMilli(1_002_500)) {
		t.Errorf("got %+v", p)
	}
	if _, ok := componentIn("pod 1", "/usr/bin/kube-controllers"); ok {
		t.Error("the controllers of Calico were taken for those of Kubernetes")
	}
}

func TestAComponentIsKnownByItsUnitOrPod(t *testing.T) {
	for _, c := range []struct {
		name, earlier, now string
		same               bool
	}{
		{Scheduler, "pod 1", "pod 1", true},
		{Scheduler, "pod 1", "pod 2", false},
		{Scheduler, "unit a.service", "unit b.service", false},
		{APIServer, "pod 1", "pod 2", true},
		{APIServer, "pod 1", "root", false},
	} {
		earlier, _ := componentIn(c.earlier, c.name)
		if now, _ := componentIn(c.now, c.name); now.Continues(earlier) != c.same {
			t.Errorf("%+v is wrong", c)
		}
	}
}

func TestOwnProcesses(t *testing.T) {
	const events = "kubernetes: {resources: [events]}"
	for _, c := range []struct {
		more, flags string
		own         int
	}{
		{"", "--etcd-servers=https://192.0.2.9:2379,https://192.0.2.1:2379/", 2},
		{"", "--etcd-servers https://localhost:2379", 2},
		{"", "--etcd-servers=https://a.example.net:2379", 2},
		{"", "--etcd-servers=https://127.0.0.1:2479", 0},
		{"", "--etcd-servers=https://192.0.2.9:2379", 0},
		{events, "--etcd-servers=https://192.0.2.1:2379", 0},
		{events, "--etcd-servers-overrides=/events#https://192.0.2.9:2379;https://192.0.2.1:2379", 1},
	} {
		cluster, _, err := inventory.Load("muster.yaml", strings.NewReader("cluster: c\ncontrollers: [{name: a, address: 192.0.2.1}]\n"+c.more), inventory.WithoutSSH())
		if err != nil {
			t.Fatal(err)
		}
		server, _ := componentIn("root", "kube-apiserver "+c.flags)
		own, err := ControlPlane{Cluster: cluster, PKI: pki.Open(t.TempDir(), pki.Keys{})}.own("a", []Component{server, {Name: ControllerManager}})
		if err != nil || len(own) != c.own {
			t.Errorf("%+v: got %+v, %v", c, own, err)
		}
	}
}

func TestStartingAPIServerIsNotKilled(t *testing.T) {
	for age, want := range map[time.Duration]string{0: "", time.Hour: "kill -KILL 7"} {
		a := diagnosis.APIServer{NotReady: "no answer within 5s"}
		Component{PID: "7", Pod: true, Started: time.Now().Add(-age)}.noteHang(&a, context.DeadlineExceeded)
		if a.Restart != want {
			t.Errorf("%v after its start: %q", age, a.Restart)
		}
	}
}
