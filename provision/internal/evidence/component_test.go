package evidence

import (
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision/inventory"
)

func processRecord(group, main, line string) string {
	return "7 (name)" + strings.Repeat(" 0", 19) + " 250 0\nbtime 1000\n0::" + group + "\n" + main + "\n" + strings.ReplaceAll(line, " ", "\x00")
}

func TestSupervisorOfAProcess(t *testing.T) {
	for _, c := range []struct {
		group, main, unit string
		pod               bool
	}{
		{"/system.slice/api.service", "MainPID=7", "api.service", false},
		{"/system.slice/kube-apiserver.service", "MainPID=6", "kube-apiserver.service", false},
		{"/system.slice/ssh.service", "MainPID=6", "", false},
		{"/user.slice/session-1.scope", "", "", false},
		{"/kubepods.slice/cri-containerd-1.scope", "", "", true},
	} {
		p, ok := parseComponent(processRecord(c.group, c.main, "/bin/kube-apiserver --etcd-cafile /ca.crt"))
		if !ok || p.Unit != c.unit || p.Pod != c.pod || p.CA.Path != "/ca.crt" || !p.Started.Equal(time.UnixMilli(1_002_500)) {
			t.Errorf("%+v: got %+v", c, p)
		}
	}
	if _, ok := parseComponent(processRecord("/kubepods/1", "", "/usr/bin/kube-controllers")); ok {
		t.Error("the controllers of Calico were taken for those of Kubernetes")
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
		server, _ := parseComponent(processRecord("/", "", "kube-apiserver "+c.flags))
		own, err := ControlPlane{Cluster: cluster, PKI: pki.Open(t.TempDir(), pki.Keys{})}.own("a", []Component{server, {Name: ControllerManager}})
		if err != nil || len(own) != c.own {
			t.Errorf("%+v: got %+v, %v", c, own, err)
		}
	}
}
