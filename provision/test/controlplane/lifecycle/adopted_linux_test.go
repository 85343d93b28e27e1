package lifecycle

const (
	// keptObjects prints objects with their UIDs and revisions.
	keptObjects = kubectl + "-n kept get configmap/kept secret/kept -o yaml 2>/dev/null"
	// With a configuration that has etcd.local, kubeadm renews the certificates of etcd.
	renewWithKubeadm = `cp /etc/kubernetes/pki/etcd/server.crt .
for name in etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client; do kubeadm certs renew $name --config kubeadm.yaml; done
! cmp server.crt /etc/kubernetes/pki/etcd/server.crt`
)

// adoptAndUndo requires that objects and kubeadm's manifest survive both ways, and that muster accepts a renewal by kubeadm.
func (c *cluster) adoptAndUndo() {
	first := c.nodes[0]
	for _, object := range []string{"namespace kept", "configmap kept --from-literal a=b", "secret generic kept --from-literal a=b"} {
		c.await(first.Run, kubectl+"-n kept create "+object)
	}
	c.onAll("cp " + manifests + "/etcd.yaml kubeadms.yaml")
	c.keeps(keptObjects, c.adopt)
	c.contains(first.Must("cat "+manifests+"/etcd.yaml"), "image: muster.local/etcd:", "--compress-raft-log=true")
	first.Must(renewWithKubeadm)
	c.settled(c.nodes...)
	c.keeps(keptObjects, c.undo)
	c.onAll("diff kubeadms.yaml " + manifests + "/etcd.yaml")
}
