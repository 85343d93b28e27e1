package desired

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// What kubeadm 1.36 writes for a first control-plane node and what muster writes
// for a cluster of one are the same text, but for the image and its pull policy, the volume of the start guard and the
// patience of the startup probe.
func TestStackedIsKubeadms(t *testing.T) {
	theirs, err := os.ReadFile("../../../../templates/testdata/kubeadm-1.36.yaml")
	if err != nil {
		t.Fatal(err)
	}
	cluster := load(t, "cluster: kubernetes\ntopology: stacked\ncontrollers: [192.0.2.10]\nlimitGrowth: false\ncompressLog: false\n")
	const image = "registry.k8s.io/etcd:3.6.8-0"
	hosts, err := For(cluster, fakeBundle("controller-0"), Known{Images: map[string]string{"controller-0": image}})
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range hosts[0].Files {
		if f.Path != hosts[0].Units[0].Path {
			continue
		}
		ours, theirs := strings.TrimSuffix(string(f.Content), "status: {}\n"), strings.TrimSuffix(string(theirs), "status: {}\n")
		ours, _, _ = strings.Cut(ours, "  # No container is created") // the last volume
		ours = strings.Replace(ours, "    - mountPath: /etc/muster/member-data\n      name: member-data\n      readOnly: true\n", "", 1)
		ours = strings.Replace(ours, "failureThreshold: 360", "failureThreshold: 24", 1)
		ours = strings.Replace(ours, "imagePullPolicy: Never", "imagePullPolicy: IfNotPresent", 1)
		if strings.TrimSpace(ours) != strings.TrimSpace(theirs) {
			t.Errorf("kubeadm's:\n%s\nmuster's:\n%s", theirs, ours)
		}
	}
	checkConsistent(t, hosts[0])
}

// A member that joins is told so, flags of the inventory are in kubeadm's form,
// and a token of one's own is said.
func TestStackedFor(t *testing.T) {
	cluster := load(t, `
cluster: kubernetes
topology: stacked
token: very-own
controllers:
  - {name: one, address: 192.0.2.10}
  - {name: two, address: 192.0.2.11}
  - {name: three, address: 192.0.2.12}
server:
  flags: {snapshot-count: 5000, heartbeat-interval: 200}
backup: {schedule: daily}
`)
	hosts, err := For(cluster, fakeBundle("one", "two", "three"), Known{
		Bootstraps: map[string]Bootstrap{"two": {InitialCluster: "one=https://192.0.2.10:2380,two=https://192.0.2.11:2380", State: "existing"}},
		Images:     map[string]string{"two": "muster.local/etcd:x"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	describe(&out, hosts[1])
	for _, f := range hosts[1].Backup.Files {
		out.Write(f.Content)
	}
	compare(t, filepath.Join("testdata", "stacked.golden"), out.Bytes())
	checkConsistent(t, hosts[1])
	if PKIDir(cluster) != "/etc/kubernetes/pki/etcd" {
		t.Errorf("the certificates are in %s", PKIDir(cluster))
	}
}

func TestFlagsOfAPodFitItsEtcd(t *testing.T) {
	for name, c := range map[string]struct {
		experimental bool
		flags        map[string]string
		want         string
	}{
		"3.6": {false, nil, "feature-gates watch-progress-notify-interval"},
		"3.5": {true, nil, "experimental-initial-corrupt-check experimental-watch-progress-notify-interval"},
		"3.6, adopted from 3.5": {
			false, map[string]string{"experimental-initial-corrupt-check": "true"},
			"experimental-initial-corrupt-check watch-progress-notify-interval",
		},
	} {
		cluster := load(t, "cluster: kubernetes\ntopology: stacked\ncontrollers: [192.0.2.10]\n")
		h := &cluster.Hosts[0]
		h.Server.Binary, h.Server.Flags = "etcd", c.flags
		hosts, err := For(cluster, fakeBundle(h.Name), Known{ExperimentalFlags: map[string]bool{h.Name: c.experimental}})
		if err != nil {
			t.Fatal(err)
		}
		at := slices.IndexFunc(hosts[0].Files, func(f File) bool { return f.Path == hosts[0].Units[0].Path })
		manifest := string(hosts[0].Files[at].Content)
		renamed := regexp.MustCompile(`feature-gates|[a-z][a-z-]*-(corrupt-check|notify-interval)`)
		if got := strings.Join(renamed.FindAllString(manifest, -1), " "); got != c.want {
			t.Errorf("%s: the pod has %s, want %s", name, got, c.want)
		}
		if (Known{Manifests: map[string]string{h.Name: manifest}}).hasExperimentalFlags(*h) != c.experimental {
			t.Errorf("%s: status would expect other flags than the manifest has", name)
		}
	}
}
