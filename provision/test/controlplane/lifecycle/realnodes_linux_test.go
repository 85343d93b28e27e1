package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/provision/test/support/testenv/realhost"
)

// The nodes have what real ones have: another port, patches, and a pod that mounts a kubeconfig as kube-vip does.
const (
	apiPort = "8443"
	patches = "/etc/kubernetes/patches"
	// patched is in the manifests of a node that has kept its patches.
	patched = "patched: by-the-user"

	initConfiguration = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {bindPort: ` + apiPort + `}
patches: {directory: ` + patches + `}
`
	joinConfiguration = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: {localAPIEndpoint: {bindPort: ` + apiPort + `}}
patches: {directory: ` + patches + `}
`
	upgradeConfiguration = `apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply: {patches: {directory: ` + patches + `}}
node: {patches: {directory: ` + patches + `}}
`
	vipPod = `apiVersion: v1
kind: Pod
metadata: {name: kube-vip, namespace: kube-system}
spec:
  hostNetwork: true
  volumes: [{name: kubeconfig, hostPath: {path: /etc/kubernetes/%s}}]
  containers: [{name: kube-vip, image: "localhost:1/pause:sandbox", volumeMounts: [{name: kubeconfig, mountPath: /admin.conf}]}]
`
)

func furnish(n *realhost.Host, first bool) {
	kubeconfig := "admin.conf"
	if first { // as kube-vip's manual says: admin.conf has no rights before kubeadm init has ended
		kubeconfig = "super-admin.conf"
	}
	n.Write(manifests+"/kube-vip.yaml", fmt.Sprintf(vipPod, kubeconfig))
	n.Write(patches+"/kube-scheduler.yaml", "metadata: {annotations: {"+patched+"}}\n")
}

func (c *cluster) hasPatches(nodes ...*realhost.Host) {
	c.t.Helper()
	for _, n := range nodes {
		c.contains(n.Must("cat "+manifests+"/kube-scheduler.yaml"), patched)
	}
}

// version returns the version of Kubernetes in a directory of testdata/prepare.
func (c *cluster) version(release string) string {
	_, rest, _ := strings.Cut(c.read(kubernetesFiles()+"/"+release+"/images"), "/kube-apiserver:")
	return strings.Fields(rest)[0]
}

// withoutExperiments removes two flags of kubeadm 1.33 that the etcd in the image of the tests no longer has.
const withoutExperiments = `[
  {"op": "test", "path": "/spec/containers/0/command/5", "value": "--experimental-initial-corrupt-check=true"},
  {"op": "remove", "path": "/spec/containers/0/command/5"},
  {"op": "remove", "path": "/spec/containers/0/command/5"}
]`

// compareWithKubeadm creates and upgrades a node with muster's scripts, and another with kubeadm alone.
func compareWithKubeadm(t *testing.T) {
	states := map[string][]string{}
	for _, way := range []struct{ name, create, upgrade string }{
		{"muster", "muster kubeadm init kubeadm.yaml --yes >init.sh; sh init.sh",
			"muster kubeadm upgrade $1 --config upgrade.yaml --yes >upgrade.sh; sh upgrade.sh"},
		{"kubeadm", "muster exec --stdin cp1 -- 'cat >/root/kubeadm.yaml && kubeadm init --config /root/kubeadm.yaml' <kubeadm.yaml",
			`muster exec --stdin cp1 -- "cat >/root/upgrade.yaml && kubeadm upgrade apply $1 --yes --config /root/upgrade.yaml" <upgrade.yaml`},
	} {
		t.Run(way.name, func(t *testing.T) {
			c := newClusterFrom(t, "former", true, 1)
			n := c.nodes[0]
			note := func() {
				c.await(n.Run, kubectl+"wait --for condition=Ready node/cp1")
				c.hasPatches(n)
				states[way.name] = append(states[way.name], n.Must("tail -n +1 "+manifests+"/kube-* /var/lib/kubelet/config.yaml"))
			}
			c.Write("muster.yaml", c.block(guide, "Stacked", "yaml"))
			c.Write("kubeadm.yaml", c.kubeadmConfig(""))
			c.Write("upgrade.yaml", upgradeConfiguration)
			if !*built {
				n.Write(patches+"/etcd+json.json", withoutExperiments)
			}
			c.Must(way.create)
			note()
			importImages(n, "new")
			n.Must("ln -sf /opt/kubernetes/new/kubeadm /usr/bin; rm -f " + patches + "/etcd*")
			c.Must(way.upgrade, c.version("new"))
			note()
			c.contains(states[way.name][1], "kube-apiserver:"+c.version("new"))
		})
	}
	if diff := cmp.Diff(states["kubeadm"], states["muster"]); diff != "" {
		t.Errorf("(-kubeadm +muster):\n%s", diff)
	}
}

// fails runs a script on the workstation that must exit with 1, and returns its output.
func (c *cluster) fails(script string) string {
	c.t.Helper()
	out := c.Must("status=0; " + script + " >out 2>&1 || status=$?; cat out; [ $status = 1 ] || { cat out >&2; false; }")
	c.t.Log(out)
	return out
}

// tenantPod is an ordinary pod, which the kubelet ends to make room for a static one.
const tenantPod = `apiVersion: v1
kind: Pod
metadata: {name: tenant}
spec:
  nodeName: cp1
  hostNetwork: true
  automountServiceAccountToken: false
  containers: [{name: tenant, image: "localhost:1/pause:sandbox", resources: {requests: {cpu: 300m}}}]
`

// crowd gives the member of a single node requests that leave no room for Kubernetes.
func (c *cluster) crowd() {
	n, inventory := c.nodes[0], c.block(guide, "Stacked", "yaml")
	c.create("Stacked")
	c.hasWrites(n)
	var cpus int
	if _, err := fmt.Sscan(n.Must(kubectl+"get node cp1 -o jsonpath={.status.allocatable.cpu}"), &cpus); err != nil {
		c.t.Fatal(err)
	}
	request := func(milli int) {
		c.Write("muster.yaml", fmt.Sprintf("%s\nserver: {resources: {requests: {cpu: %dm}}}\n", inventory, milli))
	}
	request(cpus * 1000)
	c.keeps(memberProcess, func() {
		c.contains(c.fails("muster apply --yes"), "server.resources.requests.cpu", "kube-scheduler", "request 550m")
	})

	n.Write("/root/tenant.yaml", tenantPod)
	c.await(n.Run, kubectl+"apply -f /root/tenant.yaml; "+kubectl+"wait --for condition=Ready pod/tenant")
	request(cpus*1000 - 600)
	c.keeps(memberProcess+"; "+kubectl+"get pod tenant -o jsonpath={.status.phase}", func() {
		c.contains(c.fails("muster apply --yes"), "ordinary pods (default/tenant) request 300m", "would end an ordinary pod")
		n.Must("mv /etc/kubernetes/kubelet.conf /root")
		c.contains(c.fails("muster apply --yes"), "cannot tell whether", "kubelet.conf")
		n.Must("mv /root/kubelet.conf /etc/kubernetes")
	})
	c.await(n.Run, kubectl+"delete pod tenant --ignore-not-found")

	// These fit until the kubelet restarts, and reads that it must reserve a part of the node.
	n.Must("echo 'systemReserved: {cpu: 300m}' >>/var/lib/kubelet/config.yaml")
	request(cpus*1000 - 600)
	c.keeps("cat "+manifests+"/etcd.yaml", func() {
		c.contains(c.fails("muster apply --yes --timeout 90s"),
			"the kubelet has refused the static pod", "the kubelet says", "it was rolled back and is running;", "lower server.resources.requests")
	})
	request(100)
	c.hasWrites(n)

	n.Must("cp " + manifests + "/kube-scheduler.yaml /root; sed -i 's/cpu: 100m/cpu: 999/' " + manifests + "/kube-scheduler.yaml")
	workstation := func(script string) (string, error) { return c.Run(script) }
	c.await(workstation, "muster status >status || true; grep 'refused the static pod kube-scheduler' status")
	c.contains(c.fails("muster status -o json"), `"pod-refused"`)
	n.Must("mv /root/kube-scheduler.yaml " + manifests)
	c.diagnoses("second-manifest", "cp "+manifests+"/kube-scheduler.yaml{,.bak}")
}

// adoptOne adopts a single node, and goes back after the node has lost what only kubeadm's etcd needs.
func (c *cluster) adoptOne() {
	n := c.nodes[0]
	n.Write(patches+"/etcd.yaml", "spec: {containers: [{name: etcd, resources: {requests: {cpu: 200m}, limits: {memory: 2Gi}}}]}\n")
	c.createWithEtcd()
	c.contains(c.Must("muster adopt root@"+n.Address+" >&2; muster adopt --yes >&2; cat muster.yaml"), "cpu: 200m", "memory: 2Gi")
	c.contains(n.Must("cat "+manifests+"/etcd.yaml"), "cpu: 200m", "memory: 2048Mi")

	n.Must("rm /etc/kubernetes/pki/etcd/ca.key; ctr -n k8s.io images rm $(ctr -n k8s.io images ls -q | grep ^localhost:1/etcd:)")
	c.keeps(memberProcess, func() {
		c.contains(c.fails("muster adopt --undo --yes"), "lacks the image localhost:1/etcd:", "no member was stopped")
	})
	importImages(n, "etcd")
	out := c.Must("muster adopt --undo --yes 2>&1")
	_, advice, _ := strings.Cut(out, "has the key of the present CA; run ")
	command, _, _ := strings.Cut(advice, "\n")
	if command == "" {
		c.t.Fatalf("the undo does not say how the key gets back:\n%s", out)
	}
	c.Must(command)
	n.Must(renewWithKubeadm)
	c.hasWrites(n)
}

// interruptedPull leaves the file of a kubelet that has ended during a pull of the member's image, and ends the member.
const interruptedPull = `image=$(grep -o 'muster.local/etcd:.*' ` + manifests + `/etcd.yaml)
systemctl stop kubelet
echo '{"kind": "ImagePullIntent", "apiVersion": "kubelet.config.k8s.io/v1beta1", "image": "'$image'"}' \
  >/var/lib/kubelet/image_manager/pulling/sha256-$(printf %s $image | sha256sum | cut -c-64)
pkill -KILL -x etcd
systemctl start kubelet
timeout 120 sh -c 'until journalctl -u kubelet | grep -q ErrImageNeverPull; do sleep 1; done'`

// barImage keeps the kubelet of a single node from the member's image in both ways.
func (c *cluster) barImage() {
	n := c.nodes[0]
	c.create("Stacked")
	c.diagnoses("cannot-start", interruptedPull)

	n.Must("echo 'imagePullCredentialsVerificationPolicy: AlwaysVerify' >>/var/lib/kubelet/config.yaml")
	c.contains(c.Must("muster status 2>&1"), "would not start again", "AlwaysVerify", "preloadedImagesVerificationAllowlist")
	c.Must("echo 'quota: 3GiB' >>muster.yaml")
	c.keeps(memberProcess, func() { c.contains(c.fails("muster apply --yes"), "must restart, but would not start again") })
	n.Must(`sed -i s/AlwaysVerify/NeverVerifyAllowlistedImages/ /var/lib/kubelet/config.yaml
echo 'preloadedImagesVerificationAllowlist: [muster.local/etcd, "localhost:1/*"]' >>/var/lib/kubelet/config.yaml`)
	c.Must("muster apply --yes")
	c.hasWrites(n)
}
