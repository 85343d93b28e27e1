package clusters

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

var deliveredFiles = []string{desired.KubernetesCA, desired.KubernetesCert, desired.KubernetesKey}

// usesDelivered starts a kube-apiserver with the files that muster delivers.
func (a apiServer) usesDelivered(urls ...string) {
	a.t.Helper()
	a.start("/user.slice/session-1.scope", "0")
	a.write("cmdline", strings.Join([]string{
		"kube-apiserver", "--secure-port=0", "--etcd-servers=" + strings.Join(urls, ","),
		"--etcd-cafile=" + desired.KubernetesCA, "--etcd-certfile=" + desired.KubernetesCert, "--etcd-keyfile=" + desired.KubernetesKey,
	}, "\x00"))
	for _, name := range deliveredFiles {
		text, err := os.ReadFile(a.hosts[a.host].Path(name))
		if err != nil {
			a.t.Fatal(err)
		}
		a.write("root"+name, string(text))
	}
}

func TestFilesOfAnAPIServer(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 3), 2}
	machine := a.hosts[a.host]
	api := fmt.Sprintf("kubernetes: {apiservers: [{name: api, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n", machine.Ports().SSH, machine.Fingerprint())
	a.loadHosts(api, a.hosts[0])
	a.mustApply()
	former := a.cluster

	for _, name := range deliveredFiles {
		a.row("without "+name, func(t *testing.T) {
			a.usesDelivered(former.Hosts[0].ClientURL())
			a.console(machine, "rm /proc/7/root"+name)
			status, err := provision.GetStatus(a.context(), a.cluster, a.opts)
			if err != nil || status.Healthy || !strings.Contains(fmt.Sprint(status.Findings), name+" is missing") {
				t.Errorf("status: %+v, %v", status, err)
			}
			if results, err := a.execRolling("true", provision.RollingOptions{}); err == nil ||
				!strings.Contains(err.Error(), name+" is missing") || len(results) > 0 {
				t.Errorf("exec --rolling: %+v, %v", results, err)
			}
		})
	}
	a.row("a process that ends has no missing file", func(t *testing.T) {
		a.console(machine, "rm -r /proc/7/root")
		if status, err := provision.GetStatus(a.context(), a.cluster, a.opts); err != nil || !status.Healthy {
			t.Errorf("status: %+v, %v", status, err)
		}
	})

	a.console(machine, "rm -r /proc/7")
	a.row("apply delivers a missing file before it restarts a member", func(t *testing.T) {
		a.console(machine, "rm "+desired.KubernetesKey)
		a.loadHosts(api+"quota: 3GiB\n", a.hosts[0])
		a.mustApply()
		_, later, _ := strings.Cut(fmt.Sprint(a.events.texts(engine.Changed)), desired.KubernetesKey)
		if !strings.Contains(later, "restarted") {
			t.Errorf("the changes are %q", a.events.texts(engine.Changed))
		}
	})
	a.loadHosts(api, a.hosts[1])
	a.mustApply()
	current := a.cluster
	var port atomic.Int64
	port.Store(int64(a.hosts[1].Ports().Client))
	balanced := balancer(t, &port)
	for _, c := range []struct {
		name       string
		cluster    *inventory.Cluster
		uses, stay string
	}{
		{"former members", former, current.Hosts[0].ClientURL(), "which is no member of this inventory"},
		{"former members, load balancer", former, balanced, "which is no member of this inventory"},
		{"former members, no process", former, "", "the cluster has members that this inventory lacks"},
		{"the cluster, load balancer", current, balanced, ""},
	} {
		a.row("reset of "+c.name, func(t *testing.T) {
			if a.console(machine, "rm -rf /proc/7"); c.uses != "" {
				a.usesDelivered(c.uses)
			}
			a.events.reset()
			elsewhere := false
			if _, err := provision.Reset(a.context(), c.cluster, a.opts,
				provision.ResetOptions{Data: true, Elsewhere: func() { elsewhere = true }}); err != nil {
				a.fatal(err)
			}
			warned := slices.ContainsFunc(a.events.texts(engine.Warning), func(text string) bool {
				return strings.HasPrefix(text, "api: the certificates of the kube-apiserver stay") && strings.HasSuffix(text, c.stay)
			})
			if stay := c.stay != ""; exists(t, machine.Path(desired.KubernetesKey)) != stay || warned != stay || elsewhere != stay {
				t.Errorf("want that the files stay: %v; the warnings are %q", stay, a.events.texts(engine.Warning))
			}
		})
	}
}

func TestApplyReportsTheStateOfKubernetes(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 2), 1}
	a.describe("", "")
	a.opts.AskKubernetes = true
	if report := a.mustApply(); report.KubernetesUnknown || len(report.KubernetesDown) > 0 {
		t.Errorf("before Kubernetes is installed: %+v", report)
	}

	a.usesDelivered(a.cluster.Hosts[0].ClientURL())
	if report := a.mustApply(); !report.KubernetesUnknown || len(report.KubernetesDown) > 0 {
		t.Errorf("with a kube-apiserver that shows no health: %+v", report)
	}

	a.console(a.hosts[a.host], "rm -r /proc/7")
	a.put(0, "/registry/namespaces/kube-system", "v")
	report := a.mustApply()
	if report.KubernetesUnknown || !strings.Contains(fmt.Sprint(report.KubernetesDown), "no process, unit or manifest") {
		t.Errorf("with the data of Kubernetes and no kube-apiserver: %+v", report)
	}
}
