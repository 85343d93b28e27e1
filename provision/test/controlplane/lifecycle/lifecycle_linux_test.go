package lifecycle

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"muster/provision/inventory"
	"muster/provision/test/support/testenv/realhost"
)

const guide = "kubernetes.md"

var documentedVersion = regexp.MustCompile(`v1\.\d+\.\d+`)

func TestLifecycle(t *testing.T) {
	if *files == "" {
		t.Skip("make test-kubeadm runs it")
	}
	t.Run("events", func(t *testing.T) {
		c := newCluster(t, true)
		c.createWithEtcd()
		c.keeps(kubeadmsEtcd, func() {
			c.available("cluster for events", c.moveEvents)
			c.available("removal of the cluster for events", c.returnEvents)
		})
	})
	for _, topology := range []string{"Stacked", "External"} {
		t.Run(strings.ToLower(topology), func(t *testing.T) {
			c := newCluster(t, topology == "Stacked")
			c.create(topology)
			c.available("second node", func() { c.join(1) })
			c.available("third node", func() { c.join(2) })
			c.available("replacement of the CA", c.rotateCA)
			c.restore()
			c.recover()
			c.operate()
		})
	}
	t.Run("own-join", func(t *testing.T) { newCluster(t, true).joinWithOwnConfiguration() })
	t.Run("like-kubeadm", compareWithKubeadm)
	t.Run("crowded", func(t *testing.T) { newClusterOf(t, true, 1).crowd() })
	t.Run("undo", func(t *testing.T) { newClusterOf(t, true, 1).adoptOne() })
	t.Run("image", func(t *testing.T) {
		if !*built {
			t.Skip("it needs a kubelet from 1.35 on: make test-kubeadm BUILT=yes")
		}
		newClusterOf(t, true, 1).barImage()
	})
	t.Run("reboots", func(t *testing.T) { newCluster(t, true).rebootInTurn() })
	t.Run("yearly", func(t *testing.T) { newCluster(t, true).yearlyJobs() })
	t.Run("pod", func(t *testing.T) {
		c := newCluster(t, true)
		c.create("Stacked")
		c.nodes = c.nodes[:1]
		c.nodes[0].CompareMetrics(t, *programs+"/musterd")
		c.diagnoses("kubelet-stopped", "systemctl stop kubelet")
		c.diagnoses("second-manifest", "cp /etc/kubernetes/manifests/etcd.yaml{,.bak}")
	})
	for _, topology := range []string{"Stacked", "External"} {
		t.Run("certificates-"+strings.ToLower(topology), func(t *testing.T) {
			c := newCluster(t, topology == "Stacked")
			c.create(topology)
			c.nodes = c.nodes[:1]
			c.renewsKubeadmCertificates("apiserver-certificate-expires", 5*24*time.Hour)
			c.renewsKubeadmCertificates("apiserver-not-ready", -time.Hour)
		})
	}
	// With one node, nothing hides the failure of a component.
	for name, operation := range map[string]func(*cluster){
		"single-rotation": (*cluster).rotateCA, "single-restore": (*cluster).restore, "single-upgrade": (*cluster).upgradeKubernetes,
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, false)
			c.create("External")
			c.nodes = c.nodes[:1]
			c.settled(c.nodes...)
			operation(c)
		})
	}
	t.Run("comeback", func(t *testing.T) {
		t.Run("pods", func(t *testing.T) { newClusterOf(t, true, 2).comeBack() })
		t.Run("apart", func(t *testing.T) { newClusterOf(t, false, 2).comeBack() })
	})
	t.Run("archive", func(t *testing.T) { newClusterOf(t, false, 2).restoreFromTheArchive() })
	t.Run("etcd-bucket", func(t *testing.T) { newClusterOf(t, false, 4).restoreEtcdFromBucket() })
	t.Run("adopted", func(t *testing.T) {
		c := newCluster(t, true)
		c.createWithEtcd()
		before := c.storedEtcdConfig()
		c.available("rehearsal", c.rehearse)
		c.adoptAndUndo()
		if after := c.storedEtcdConfig(); after != before {
			t.Errorf("kubeadm has %s after the return, and had %s", after, before)
		}
		c.Must("rm muster.yaml")
		c.adopt()
		c.operate()
		c.available("join after the adoption", func() { c.join(2) })
	})
}

func (c *cluster) create(topology string) {
	c.Write("muster.yaml", c.block(guide, topology, "yaml"))
	c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	c.follow(guide, "Create the control plane")
	c.startWriter()
}

func (c *cluster) operate() {
	c.available("upgrade of muster", c.upgradeMuster)
	c.available("upgrade of Kubernetes", c.upgradeKubernetes)
	c.available("renewal", c.renew)
	c.available("reboot", c.reboot)
	c.available("removal", c.removeLast)
}

func (c *cluster) kubeadmConfig(etcd string) string {
	own := documentedVersion.ReplaceAllString(c.block(guide, "Create the control plane", "yaml"), c.version(c.release))
	return initConfiguration + "---\n" + own + etcd + c.read("testdata/kubeadm.yaml")
}

// createWithEtcd creates the control plane without muster.
func (c *cluster) createWithEtcd() {
	first := c.nodes[0]
	c.byKubeadm = true
	first.Write("/root/kubeadm.yaml", c.kubeadmConfig(`etcd:
  local:
    dataDir: `+dataDisk+`/etcd
    serverCertSANs: [store.example.net]
    extraArgs: [{name: listen-metrics-urls, value: "http://0.0.0.0:2381"}]
`))
	_, key, _ := strings.Cut(first.Must("kubeadm init --config kubeadm.yaml --upload-certs"), "--certificate-key ")
	join := first.Must("kubeadm token create --print-join-command --certificate-key " + strings.Fields(key)[0])
	c.startWriter()
	for i, n := range c.nodes[1:] {
		c.await(first.Run, kubectl+"-n kube-system wait --for condition=Ready pod/etcd-"+c.nodes[i].Name)
		own := "--apiserver-advertise-address " + n.Address + " --apiserver-bind-port " + apiPort + " --patches " + patches
		n.Must(strings.Replace(join, "join ", "join "+own+" ", 1))
	}
	c.serves(c.nodes...)
}

func (c *cluster) storedEtcdConfig() string {
	var config struct{ Etcd map[string]any }
	text := c.await(c.nodes[0].Run, kubectl+"-n kube-system get configmap kubeadm-config -o jsonpath={.data.ClusterConfiguration}")
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
		c.t.Fatal(err)
	}
	return fmt.Sprint(config.Etcd)
}

func (c *cluster) adopt() {
	c.contains(c.follow("adopt.md", "Migrate an existing etcd to muster"), "local -> external", "only muster renews")
	c.settled(c.nodes...)
	c.onAll("test ! -e /run/systemd/system/kubelet.service.d/*; ! grep -a HTTPS_PROXY /proc/$(pgrep -x kubelet)/environ")
	for _, n := range c.nodes {
		c.contains(n.Must("cat /etc/kubernetes/manifests/etcd.yaml; openssl x509 -text -in /etc/kubernetes/pki/etcd/server.crt"),
			"--data-dir="+dataDisk+"/etcd\n", "DNS:store.example.net")
		if !succeeded(apiClient().Get("http://" + n.Address + ":2381/metrics")) { //nolint:bodyclose // succeeded closes it
			c.t.Errorf("%s does not serve metrics to other hosts", n.Name)
		}
	}
}

// list makes the nodes the control plane of the inventory.
func (c *cluster) list(nodes []*realhost.Host) {
	var file inventory.Cluster
	if err := yaml.Unmarshal([]byte(c.read(c.Dir+"/muster.yaml")), &file); err != nil {
		c.t.Fatal(err)
	}
	i := len(nodes) - 1
	if c.stacked {
		file.Hosts = append(file.Hosts[:i], inventory.Host{Name: nodes[i].Name, Address: nodes[i].Address})
	} else {
		file.Kubernetes.APIServers = append(file.Kubernetes.APIServers[:i], inventory.APIServer{Address: nodes[i].Address})
	}
	text, err := yaml.Marshal(file)
	if err != nil {
		c.t.Fatal(err)
	}
	c.Write("muster.yaml", string(text))
}

func (c *cluster) join(i int) {
	c.list(c.nodes[:i+1])
	c.addNode(c.nodes[i].Name, joinConfiguration)
	c.settled(c.nodes[:i+1]...)
}

func (c *cluster) addNode(name, configuration string) {
	c.Write("join.yaml", configuration)
	c.follow(guide, "Add a node", "cp2 --yes", name+" --yes --config join.yaml")
	c.hasPatches(c.nodes[slices.IndexFunc(c.nodes, func(n *realhost.Host) bool { return n.Name == name })])
}

// onAll returns the output of a script for each node.
func (c *cluster) onAll(script string) (outputs []string) {
	for _, n := range c.nodes {
		outputs = append(outputs, n.Must(script))
	}
	return outputs
}

// changes runs a step that must change every line that a script prints on the nodes.
func (c *cluster) changes(script string, step func()) {
	before := c.onAll(script)
	step()
	for i, after := range c.onAll(script) {
		for line := range strings.Lines(before[i]) {
			if strings.Contains(after, line) {
				c.t.Errorf("%s still has %s", c.nodes[i].Name, line)
			}
		}
	}
}

const (
	memberProcess = "pgrep -f '^[^ ]*(etcd|musterd)(-events)? .*--peer-cert-file'"
	otherProcess  = "pgrep -f '^etcd --name=other'"
	// otherPod has the member's data directory in its own file system.
	otherPod = `apiVersion: v1
kind: Pod
metadata: {name: other}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: %s
    command: [etcd, --name=other, %s, "--listen-peer-urls=http://127.0.0.1:3380",
      "--listen-client-urls=http://127.0.0.1:3379", "--advertise-client-urls=http://127.0.0.1:3379"]
`
)

func (c *cluster) upgradeMuster() {
	upgrade := func() {
		c.Must("echo next release >>bin/musterd")
		c.changes("sha256sum </proc/$("+memberProcess+")/exe", func() { c.Must("muster apply --yes") })
		c.settled(c.nodes...)
	}
	if !c.stacked {
		upgrade()
		return
	}
	n := c.nodes[1]
	words := strings.Fields(n.Must("grep /etcd: /opt/kubernetes/old/images; grep -o -e '--data-dir=.*' /etc/muster/etcd.yaml"))
	n.Write("/etc/kubernetes/manifests/other.yaml", fmt.Sprintf(otherPod, words[0], words[1]))
	before := c.await(n.Run, otherProcess)
	upgrade()
	if after, _ := n.Run(otherProcess); after != before {
		c.t.Errorf("the etcd of another pod was process %q and is %q", before, after)
	}
	n.Must("rm /etc/kubernetes/manifests/other.yaml")
	c.contains(c.await(n.Run, kubectl+"-n kube-system exec etcd-cp2 -- etcdctl member list"), "cp1", "cp2", "cp3")
}

// upgradeKubernetes gives two nodes a kubeadm whose etcd is newer than muster's image.
func (c *cluster) upgradeKubernetes() {
	for i, kubeadm := range []string{"future", "future", "new"}[:len(c.nodes)] {
		importImages(c.nodes[i], "new")
		c.nodes[i].Must("ln -sf /opt/kubernetes/" + kubeadm + "/kubeadm /usr/bin")
	}
	before := c.onAll(memberProcess)
	c.contains(c.doctor(), noRenewal)
	c.changes("grep image: /etc/kubernetes/manifests/kube-{api,con,sch}*; "+leafSums, func() {
		arguments := c.version("new")
		if c.byKubeadm { // muster does not know their patches
			c.Write("upgrade.yaml", upgradeConfiguration)
			arguments += " --config upgrade.yaml"
		}
		c.follow(guide, "Upgrade Kubernetes", documentedVersion.FindString(c.block(guide, "Upgrade Kubernetes", "sh")), arguments)
	})
	c.hasPatches(c.nodes...)
	if out := c.doctor(); strings.Contains(out, noRenewal) {
		c.t.Errorf("doctor still warns:\n%s", out)
	}
	c.onAll("ln -sf /opt/kubernetes/new/kube{let,ctl} /usr/bin; systemctl restart kubelet")
	c.settled(c.nodes...)
	if after := c.onAll(memberProcess); !slices.Equal(before, after) {
		c.t.Errorf("the members were the processes %q and are %q", before, after)
	}
}

const (
	noRenewal = "renews the certificates"
	leafSums  = "find /etc/kubernetes/pki /etc/muster -name '*.crt' ! -name '*ca.crt' | xargs sha256sum"
)

func (c *cluster) renew() {
	c.letMusterRenew()
	c.changes(leafSums, func() { c.follow(guide, "Renew certificates") })
	c.settled(c.nodes...)
}

// reboot cuts the power of the first node and empties its image store. The test imports only the
// images that a registry would have.
func (c *cluster) reboot() {
	n := c.nodes[0]
	n.PowerOff()
	c.hasWrites(c.nodes[1:]...)
	c.Must(`rm -r "$1"/*`, n.Path("/var/lib/containerd"))
	n.Boot()
	importImages(n, "pause new")
	c.settled(c.nodes...)
}

func (c *cluster) removeLast() {
	c.follow(guide, "Remove a node")
	c.list(c.nodes[:2])
	c.settled(c.nodes[:2]...)
	if nodes := c.await(c.nodes[0].Run, kubectl+"get nodes -o name"); nodes != "node/cp1\nnode/cp2\n" {
		c.t.Errorf("the nodes are:\n%s", nodes)
	}
}
