package lifecycle

import "strings"

const (
	archivedInventory = `cluster: kubernetes
controllers: [{name: member, address: 10.240.0.12}]
kubernetes: {saveKeys: true, apiservers: [{name: cp1, address: 10.240.0.11}]}
backup: {to: "s3://backups/kubernetes", endpoint: "` + bucketEndpoint + `", region: us-east-1, credentials: keys, every: 2s}
`
	bucketKeys = "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"
)

// restoreFromTheArchive loses the member and the workstation. The kube-apiserver, the bucket and the archive
// of the tutorial remain. At last the lost machine returns.
func (c *cluster) restoreFromTheArchive() {
	c.startPlainBucket()
	plane, lost := c.nodes[0], c.nodes[1]
	c.Write("muster.yaml", archivedInventory)
	c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	c.Must(`(umask 077; printf %s "$1" >keys)`, bucketKeys)
	c.follow(guide, "Create the control plane")
	c.await(plane.Run, kubectl+"create configmap before")
	workstation := func(script string) (string, error) { return c.Run(script) }
	c.await(workstation, "muster backup history /registry/configmaps/default/before | grep ' revision '")
	c.Must("tar -czf archive.tar.gz *.yaml kubernetes-pki; rm -r *.yaml init.sh keys kubernetes-pki kubernetes-backups")
	lost.PowerOff()

	c.nodes[1] = c.newNode(3)
	c.t.Cleanup(c.explainFailure) // before the new node is removed
	c.Must("tar -xzf archive.tar.gz; sed -i s/" + lost.Address + "/" + c.nodes[1].Address + "/ muster.yaml; muster trust --yes")
	if out := c.Must("muster status 2>&1 || true"); strings.Contains(out, "run muster apply") {
		c.t.Errorf("without the S3 credentials, status advises an empty cluster:\n%s", out)
	}
	c.Must(`(umask 077; printf %s "$1" >keys)`, bucketKeys)
	c.contains(c.Must("muster status 2>&1 || true"), "run muster restore")
	c.contains(c.Must("muster restore --yes-lose-writes kubernetes"), "must stay off", lost.Address)
	plane.Must(kubectl + "get configmap before && " + kubectl + "create configmap after")
	c.Must("muster status")

	lost.Boot()
	c.await(workstation, "muster status -o json >status || true; grep left-behind status")
}
