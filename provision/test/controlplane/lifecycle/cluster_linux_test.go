package lifecycle

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeworks"
	"muster/kvserver/test/support/manual"
	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv/realhost"
)

var (
	files    = flag.String("kubeadm.files", "", "directory that testdata/prepare has filled")
	programs = flag.String("kubeadm.programs", "", "directory with muster, musterd and musterctl")
	built    = flag.Bool("kubeadm.built", false, "use the Kubernetes and the containerd that testdata/prepare has built from source")
	hold     = flag.Duration("kubeadm.hold", 0, "keep the nodes for this time after a failure")
)

func kubernetesFiles() string {
	if *built {
		return *files + "/built"
	}
	return *files + "/kubernetes"
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *files != "" {
		if err := realhost.Isolate(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

const (
	kubectl  = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 20s "
	dataDisk = "/var/lib/fast"
)

// cluster is the nodes, their load balancer and the workstation.
type cluster struct {
	*realhost.Workstation
	t       *testing.T
	nodes   []*realhost.Host
	stacked bool
	// release is the directory of testdata/prepare with which the nodes begin.
	release string
	// byKubeadm reports nodes that kubeadm has created without the scripts.
	byKubeadm bool
	writer    *writer.Writer
	// api is the client of the administrator.
	api     *http.Client
	checker kubeworks.Checker
}

func newCluster(t *testing.T, stacked bool) *cluster { return newClusterOf(t, stacked, 3) }

func newClusterOf(t *testing.T, stacked bool, nodes int) *cluster {
	return newClusterFrom(t, "old", stacked, nodes)
}

func newClusterFrom(t *testing.T, release string, stacked bool, nodes int) *cluster {
	w := realhost.NewWorkstation(t, *programs+"/muster", *programs+"/musterd", *programs+"/musterctl")
	c := &cluster{Workstation: w, t: t, stacked: stacked, release: release}
	c.checker = kubeworks.Checker{
		Pod: `nodeName: cp1, hostNetwork: true, automountServiceAccountToken: false, terminationGracePeriodSeconds: 0, tolerations: [{operator: Exists}],
  containers: [{name: c, image: "localhost:1/pause:sandbox"}]`,
		Patience: 4 * time.Minute,
	}
	for i := range nodes {
		c.nodes = append(c.nodes, c.newNode(i+1))
	}
	startBalancer(t, slices.Clone(c.nodes))
	t.Cleanup(c.explainFailure)
	return c
}

func (c *cluster) newNode(number int) *realhost.Host {
	overlay, err := filepath.Abs("../../support/testenv/realhost/testdata/node")
	if err != nil {
		c.t.Fatal(err)
	}
	n := c.NewHost(*files+"/rootfs", fmt.Sprint("cp", number), 10+number)
	c.Must(`cp -r "$1/." "$2"`, overlay, n.Path("/"))
	n.Mount(kubernetesFiles(), "/opt/kubernetes", "ro")
	for _, disk := range []string{"/var/lib/containerd", "/var/lib/kubelet", dataDisk} {
		n.AddDisk(disk)
	}
	if *built {
		c.Must(`ln -sf /opt/kubernetes/runtime/{containerd,containerd-shim-runc-v2,ctr} "$1"`, n.Path("/usr/bin"))
	}
	n.Boot()
	furnish(n, number == 1)
	n.Must("ln -s /opt/kubernetes/" + c.release + "/kube* /usr/bin; systemctl enable --now kubelet")
	importImages(n, "pause etcd "+c.release)
	return n
}

func importImages(n *realhost.Host, names string) {
	n.Must("systemctl start containerd; for name in " + names + "; do ctr -n k8s.io images import /opt/kubernetes/$name.tar; done")
}

func (c *cluster) explainFailure() {
	if !c.t.Failed() {
		return
	}
	for _, n := range c.nodes {
		out, _ := n.Run("{ journalctl -u kubelet -u muster-image -n 15 -o cat; tail -n 5 /var/log/pods/*/{etcd,kube-apiserver}/*.log; } | cut -c-400")
		c.t.Logf("%s:\n%s", n.Name, out)
	}
	<-time.After(*hold)
}

func (c *cluster) read(path string) string {
	c.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(text)
}

// block returns the first fenced block of a language below a heading of a page in docs.
func (c *cluster) block(page, heading, language string) string {
	c.t.Helper()
	return manual.Read(c.t, "../../../../docs/"+page).Below(heading, language)
}

// follow runs the commands below a heading, with pairs of words replaced.
func (c *cluster) follow(page, heading string, replace ...string) string {
	c.t.Helper()
	began := time.Now()
	out := c.Must(strings.NewReplacer(replace...).Replace(c.block(page, heading, "sh")))
	c.t.Logf("%s took %v\n%s", heading, time.Since(began).Round(time.Second), out)
	return out
}

// await repeats a script until it succeeds.
func (c *cluster) await(run func(string) (string, error), script string) string {
	c.t.Helper()
	for deadline := time.Now().Add(8 * time.Minute); ; <-time.After(3 * time.Second) {
		out, err := run(script)
		if err == nil {
			return out
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s: %v", script, err)
		}
	}
}

func (c *cluster) contains(text string, wanted ...string) {
	c.t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			c.t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

// serves checks that Kubernetes works, on a store that muster does not operate.
func (c *cluster) serves(nodes ...*realhost.Host) {
	c.t.Helper()
	c.works(nodes, nil)
}

func (c *cluster) servers(nodes []*realhost.Host) (all []kubeworks.Server) {
	for _, n := range nodes {
		all = append(all, kubeworks.NewServer(c.api, n.Address+":"+apiPort, ""))
	}
	return all
}

func (c *cluster) works(nodes []*realhost.Host, store kubeworks.Store) {
	c.t.Helper()
	if err := c.checker.Check(c.servers(nodes), store); err != nil {
		c.t.Fatal(err)
	}
	c.hasWrites(nodes...)
}

// hasWrites waits for the nodes, and finds every acknowledged object through each of them.
func (c *cluster) hasWrites(nodes ...*realhost.Host) {
	c.t.Helper()
	for _, n := range nodes {
		own := kubectl + "--server https://" + n.Address + ":" + apiPort + " "
		c.await(n.Run, own+"get --raw /readyz; "+own+"wait --for condition=Ready node/"+n.Name)
		written := c.writer.Acknowledged()
		stored, err := writer.ConfigMaps.Stored(func(_, path, _ string) ([]byte, error) {
			return []byte(c.await(n.Run, own+"get --raw "+path+" 2>errors || { cat errors; false; }")), nil
		})
		if err := cmp.Or(err, written.Check(stored)); err != nil {
			c.t.Fatalf("%s: %v", n.Name, err)
		}
	}
}

// settled is serves for a cluster of muster, which must be healthy and need no change.
func (c *cluster) settled(nodes ...*realhost.Host) {
	c.t.Helper()
	c.works(nodes, func(below string) ([]string, error) {
		keys, err := c.Run("muster ctl -- get --prefix --keys-only 2>/dev/null /registry" + below)
		return strings.Fields(keys), err
	})
	workstation := func(script string) (string, error) { return c.Run(script) }
	c.await(workstation, "muster status >status; ! grep kube-apiserver status")
	c.contains(c.await(workstation, `muster plan 2>&1 | tee plan || true; ! grep -q 'not checked' plan`), "nothing to do")
}

// doctor returns the findings and warnings. It ignores the exit code: the disk may be slow.
func (c *cluster) doctor() string {
	out, _ := c.Run("muster doctor -o json")
	c.contains(out, `"findings"`)
	return out
}
