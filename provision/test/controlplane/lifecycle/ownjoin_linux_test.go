package lifecycle

// ownJoin has what a JoinConfiguration adds to the script of muster kubeadm join.
const ownJoin = joinConfiguration + "nodeRegistration: {ignorePreflightErrors: [Port-10257]}\n"

// joinWithOwnConfiguration adds a node that has no default gateway, and adds it again after a plain kubeadm reset.
func (c *cluster) joinWithOwnConfiguration() {
	c.onAll("ip route flush exact 0/0")
	c.Write("muster.yaml", c.block(guide, "Stacked", "yaml")+"\nserver: {resources: {requests: {cpu: 250m}, limits: {memory: 1Gi}}}\n")
	c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	c.follow(guide, "Create the control plane")
	c.startWriter()
	c.join(1)

	last := c.nodes[2]
	last.Must("systemd-run --unit occupied systemd-socket-activate --accept --listen 10.240.0.13:10257 true")
	c.list(c.nodes)
	join := func() {
		c.addNode(last.Name, ownJoin)
		c.settled(c.nodes...)
		resources := kubectl + "-n kube-system get pod etcd-" + last.Name + " -o jsonpath={.spec.containers[0].resources}"
		c.contains(c.await(last.Run, resources), `{"limits":{"memory":"1Gi"},"requests":{"cpu":"250m","memory":"100Mi"}}`)
	}
	join()
	// kubeadm removes the member and empties its directory. The member notes its removal there, before or after that.
	last.Must("kubeadm reset --force; rm -f /var/lib/etcd/member.json")
	join()
	last.Must(`sed 's/"founded"/"removed": true, &/' /var/lib/etcd/member.json >member.json
kubeadm reset --force; cp member.json /var/lib/etcd`)
	join()
}
