package lifecycle

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// workload has one pod, which each drain moves to another node. Its budget allows that.
const workload = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 0
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      containers: [{name: c, image: "localhost:1/pause:sandbox"}]
`

const (
	cordoned = kubectl + "get nodes --field-selector spec.unschedulable=true -o name 2>/dev/null"
	images   = "grep -h image: /etc/kubernetes/manifests/kube-{api,con,sch}*"
)

// yearlyJobs patches, renews and upgrades three stacked nodes under writes, and interrupts each job.
func (c *cluster) yearlyJobs() {
	c.create("Stacked")
	c.join(1)
	c.join(2)
	c.available("drained reboots", c.drainInTurn)
	c.available("renewal of kubeadm's certificates", c.renewWhenDue)
	var rollback []string
	c.available("cancelled upgrade", func() { rollback = c.cancelUpgrade() })
	c.rollBack(rollback)
}

func (c *cluster) hasCordoned(want string) {
	c.t.Helper()
	if got := c.await(c.nodes[0].Run, cordoned); strings.TrimSpace(got) != want {
		c.t.Errorf("the cordoned nodes are %q, want %q", got, want)
	}
}

func (c *cluster) drainInTurn() {
	first := c.nodes[0]
	first.Write("/root/web.yaml", workload)
	c.await(first.Run, kubectl+"apply -f /root/web.yaml; "+kubectl+"rollout status deployment/web")
	const pod = kubectl + "get pods -l app=web -o name"
	before := first.Must(pod)
	c.changes("cat /proc/sys/kernel/random/boot_id", func() { c.t.Log(c.Must("muster exec --rolling --drain -- reboot 2>&1")) })
	c.hasCordoned("")
	if after := c.await(first.Run, pod); after == before {
		c.t.Errorf("%s was not evicted", before)
	}

	// The cordon of a person stays, and that of a failed run does not.
	first.Must(kubectl + "cordon cp3")
	out := c.fails("muster exec --rolling --drain cp2 -- test -e /root/repaired")
	c.hasCordoned("node/cp2\nnode/cp3")
	c.nodes[1].Must("touch /root/repaired")
	_, again, _ := strings.Cut(out, "; then run ")
	c.Must(again)
	c.Must("muster exec --rolling --drain cp3 -- true")
	c.hasCordoned("node/cp3")
	first.Must(kubectl + "uncordon cp3")

	c.await(first.Run, kubectl+"rollout status deployment/web")
	node := first.Must(kubectl + "get pods -l app=web -o jsonpath={.items[0].spec.nodeName}")
	first.Must(kubectl + "create poddisruptionbudget web --selector app=web --min-available 1")
	c.contains(c.fails("muster exec --rolling --drain --timeout 8s "+node+" -- touch /root/ran"), "cannot be drained", "web-")
	c.hasCordoned("")
	c.onAll("test ! -e /root/ran")
	first.Must(kubectl + "delete poddisruptionbudget/web deployment/web")
	c.settled(c.nodes...)
}

func (c *cluster) renewWhenDue() {
	c.letMusterRenew()
	c.keeps(controlPlaneProcesses, func() { c.Must("muster certs renew") })

	// A kubeadm that fails halfway, as on a full disk, leaves the files of its node as they were, and stops no other node.
	for _, n := range c.nodes {
		c.writeAged(n, 100*24*time.Hour)
		n.Must("cat aged.crt >" + kubeadmPKI + "apiserver.crt")
	}
	first := c.nodes[0]
	first.Must("mv /usr/local/bin/kubeadm wrapper")
	first.Write("/usr/local/bin/kubeadm", "#!/bin/sh\n: >"+kubeadmPKI+"apiserver.key\necho no space left on device\nexit 1\n")
	first.Must("chmod +x /usr/local/bin/kubeadm; sha256sum " + kubeadmPKI + "apiserver.* >sums")
	c.contains(c.fails("muster certs renew"), "no space left on device")
	first.Must("mv wrapper /usr/local/bin/kubeadm; sha256sum " + kubeadmPKI + "apiserver.* | cmp - sums")
	c.nodes[2].Must("! cmp aged.crt " + kubeadmPKI + "apiserver.crt")

	c.changes(controlPlaneProcesses+"; sha256sum /etc/kubernetes/{admin,scheduler}.conf "+kubeadmPKI+"apiserver*t.crt | grep -v etcd", func() {
		out := c.Must("muster certs renew --quiet --within 400d --timeout 20s 2>&1")
		c.t.Log(out)
		c.contains(out, "these kubeconfigs have changed: /etc/kubernetes/admin.conf")
	})
	c.keeps(controlPlaneProcesses, func() { c.Must("muster certs renew") })
	c.settled(c.nodes...)
}

var rollbackCommands = regexp.MustCompile(`(?m)^rollback.*\n  (.*)\n  (.*)`)

// cancelUpgrade kills the script while kubeadm is at work on the first node, and returns the rollback that it has printed.
func (c *cluster) cancelUpgrade() []string {
	for _, n := range c.nodes {
		importImages(n, "new")
		n.Must("ln -sf /opt/kubernetes/new/kubeadm /usr/bin")
	}
	killed := c.Must(`muster kubeadm upgrade "$1" --yes --reason OPS-7 >upgrade.sh
setsid sh upgrade.sh >killed 2>&1 &
until grep -q "Moving new manifest" killed; do kill -0 $! || { cat killed >&2; false; }; sleep 1; done
kill -KILL -- -$!; cat killed`, c.version("new"))
	c.nodes[0].Must("systemctl is-active muster-kubeadm")
	c.contains(c.Must("muster status 2>&1 || true"), "the versions of the control plane differ", "muster kubeadm upgrade "+c.version("new"))

	repeated := c.Must("sh upgrade.sh 2>&1")
	c.t.Log(repeated)
	c.contains(repeated, "waiting for the kubeadm of an earlier run")
	first, second := rollbackCommands.FindStringSubmatch(killed), rollbackCommands.FindStringSubmatch(repeated)
	if first == nil || !slices.Equal(first, second) {
		c.t.Fatalf("the rollback was %q, and is %q", first, second)
	}
	c.onAll(images + " | grep -c " + c.version("new") + " | grep -x 3")
	c.hasPatches(c.nodes...)
	c.settled(c.nodes...)
	c.Must(`muster status -o json >status || true; jq .operations status >&2
jq -e '.operations[:2] | map([.command, .result, .reason]) ==
  [["kubeadm upgrade", "ok", "OPS-7"], ["kubeadm upgrade", "unfinished", "OPS-7"]]' status
! grep version-skew status`)
	return first[1:]
}

func (c *cluster) rollBack(commands []string) {
	first := c.nodes[0]
	first.Must(kubectl + "create configmap after-the-upgrade")
	c.writer.Stop()
	c.t.Log(c.Must(commands[0] + "\n" + commands[1] + " --yes-lose-writes kubernetes 2>&1"))
	for _, n := range c.nodes {
		own := kubectl + "--server https://" + n.Address + ":" + apiPort + " "
		c.await(n.Run, own+"get --raw /readyz; "+own+"get --raw /version | grep "+c.version("old"))
		n.Must("left=$(" + own + "get configmap after-the-upgrade --ignore-not-found); test -z \"$left\"")
	}
}
