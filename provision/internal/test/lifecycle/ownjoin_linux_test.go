package lifecycle

// ownJoin has what a JoinConfiguration adds to the script of muster kubeadm join.
const ownJoin = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
nodeRegistration:
  ignorePreflightErrors: [Port-10257]
patches: {directory: /root/patches}
`

// joinWithOwnConfiguration adds a node that has no default gateway, and adds it again after a plain kubeadm reset.
func (c *cluster) joinWithOwnConfiguration() {
	c.onAll("ip route flush exact 0/0")
	c.Write("muster.yaml", c.block(guide, "Stacked", "yaml")+"\nserver: {resources: {requests: {cpu: 250m}, limits: {memory: 1Gi}}}\n")
	c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	c.follow(guide, "Create the control plane")
	c.startWriter()
	c.join(1)

	last := c.nodes[2]
	last.Write("/root/patches/kube-scheduler.yaml", "metadata: {annotations: {patched: by-the-user}}\n")
	last.Must("systemd-run --unit occupied systemd-socket-activate --accept --listen 10.240.0.13:10257 true")
	c.Write("join.yaml", ownJoin)
	c.list(c.nodes)
	join := func() {
		c.follow(guide, "Add a node", "cp2 --yes", last.Name+" --yes --config join.yaml")
		c.settled(c.nodes...)
		c.contains(last.Must("cat /etc/kubernetes/manifests/kube-scheduler.yaml"), "patched: by-the-user")
		resources := kubectl + "-n kube-system get pod etcd-" + last.Name + " -o jsonpath={.spec.containers[0].resources}"
		c.contains(c.await(last.Run, resources), `{"limits":{"memory":"1Gi"},"requests":{"cpu":"250m","memory":"100Mi"}}`)
	}
	join()
	last.Must("kubeadm reset --force")
	join()
}
