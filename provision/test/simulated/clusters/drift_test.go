package clusters

import (
	"os"
	"strings"
	"testing"

	"muster/provision/internal/step/oldetcd"
	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

// Each successful apply and adopt of a lab checks for drift. These are the clusters whose flags depend on more than the inventory.
func TestNoDriftWithAnEarlierEtcd(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"external", "stacked"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			stacked := topology == "stacked"
			l := newLab(t, 1, func(_ int, o *simulated.HostOptions) { o.Kubelet = stacked })
			l.load("topology: " + topology + "\nserver: {binary: " + testenv.EtcdLauncher(t, "3.5.26") + "}\n")
			l.mustApply()
			file := "/etc/systemd/system/musterd.service"
			if stacked {
				file = "/etc/kubernetes/manifests/etcd.yaml"
			}
			text, err := os.ReadFile(l.hosts[0].Path(file))
			l.must(err)
			if checks := strings.Contains(strings.ToLower(string(text)), "corrupt"); checks != stacked {
				t.Errorf("only a pod gets etcd's initial corruption check:\n%s", text)
			}
		})
	}
}

// An adopted etcd keeps its history. The inventories that 0.10.0 has written do not say so.
func TestNoDriftOfAnAdoptedEtcdWithoutRetention(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1)
	a.load("server: {binary: " + buildEtcd(t) + ", dataDir: /var/lib/etcd}\n")
	a.mustAdopt()
	a.mustBeDone()
}
