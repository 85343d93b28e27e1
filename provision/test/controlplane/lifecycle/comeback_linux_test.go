package lifecycle

import (
	"fmt"
	"strings"
)

const (
	encryptionFile = "/etc/kubernetes/secrets/encryption.yaml"
	encrypting     = `apiServer:
  extraArgs: [{name: encryption-provider-config, value: ` + encryptionFile + `}]
  extraVolumes: [{name: secrets, hostPath: /etc/kubernetes/secrets, mountPath: /etc/kubernetes/secrets}]
`
	// The three kinds of providers are here, because backup verify decrypts each of them.
	encryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- {resources: [secrets], providers: [%s]}
- {resources: [serviceaccounts], providers: [{aesgcm: {keys: [{name: key1, secret: Y2NjY2NjY2NjY2NjY2NjY2NjY2NjY2NjY2NjY2NjY2M=}]}}]}
`
	oldKey = "{aescbc: {keys: [{name: key1, secret: YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWE=}]}}"
	newKey = "{secretbox: {keys: [{name: key2, secret: YmJiYmJiYmJiYmJiYmJiYmJiYmJiYmJiYmJiYmJiYmI=}]}}"
)

// comeBack changes the encryption key, and loses all but the repository and a backup.
func (c *cluster) comeBack() {
	c.createEncrypted()
	first := c.nodes[0]
	c.await(first.Run, kubectl+"create secret generic before --from-literal word=early")
	token := strings.TrimSpace(c.await(first.Run, kubectl+"create token default --duration 24h"))
	kubeconfig := first.Must("cat /etc/kubernetes/admin.conf")

	first.Write(encryptionFile, fmt.Sprintf(encryption, newKey+", "+oldKey))
	first.Must("old=$(pgrep -x kube-apiserver); kill -9 $old; while [ -e /proc/$old ]; do sleep 0.2; done")
	c.await(first.Run, kubectl+"get --raw /readyz")
	c.await(first.Run, kubectl+"create secret generic after --from-literal word=late")
	c.Must("muster backup last.db")
	c.contains(c.Must("muster status || true"), "encryption.yaml")
	c.contains(c.Must("muster backup verify last.db 2>&1"), `"secretbox:v1:key2" (1 value)`)

	// The change ends without the old key, which the backup still needs.
	first.Write(encryptionFile, fmt.Sprintf(encryption, newKey))
	c.contains(c.Must("muster apply --yes 2>&1"), "saved the control-plane keys")
	if out := c.Must("muster backup verify last.db 2>&1; muster status || true"); strings.Contains(out, "encryption") {
		c.t.Errorf("all keys are saved, but:\n%s", out)
	}

	for i, n := range c.nodes {
		n.Remove()
		c.nodes[i] = c.newNode(i + 1)
	}
	c.t.Cleanup(c.explainFailure) // before the new nodes are removed
	c.Must("rm -r kubernetes-backups init.sh; find kubernetes-pki -type f ! -name '*.crt' ! -name '*.key.age' ! -name ca.recipients ! -name .gitignore -delete")
	if c.stacked { // the script adds the flag that somebody had written into the manifest
		c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	}
	c.follow("cluster-down.md", "A lost control plane", "--restore", "--restore --yes",
		"sh init.sh", "sh init.sh last.db --yes-lose-writes kubernetes")
	served := c.nodes[:1]
	if c.stacked {
		c.list(c.nodes)
		c.addNode("cp2", joinConfiguration)
		served = c.nodes
	}
	for _, n := range served {
		n.Write("/root/old.conf", kubeconfig)
		own := "kubectl --request-timeout 20s --server https://" + n.Address + ":" + apiPort + " "
		c.contains(c.await(n.Run, own+"--kubeconfig old.conf get secret before after -o 'go-template={{range .items}}{{.data.word | base64decode}} {{end}}'"), "early late")
		c.contains(c.await(n.Run, own+"--certificate-authority /etc/kubernetes/pki/ca.crt --token "+token+" auth whoami"), "system:serviceaccount:default:default")
		c.await(n.Run, own+"--kubeconfig old.conf wait --for condition=Ready node/"+n.Name)
	}
	c.contains(c.Must("muster plan"), "nothing to do")
}

// createEncrypted creates a control plane on the first node. An external member is on the second one.
func (c *cluster) createEncrypted() {
	text := "controllers: [{name: cp2, address: 10.240.0.12}]\nkubernetes: {saveKeys: true, apiservers: [{name: cp1, address: 10.240.0.11}]}\n"
	if c.stacked {
		text = "controllers: [{name: cp1, address: 10.240.0.11}]\nkubernetes: {saveKeys: true}\ntopology: stacked\n"
	}
	c.Write("muster.yaml", fmt.Sprintf("cluster: kubernetes\n%spki: {recipients: [%q]}\n", text, strings.TrimSpace(c.Must("cat ~/.ssh/id_ed25519.pub"))))
	c.Write("kubeadm.yaml", c.kubeadmConfig(encrypting))
	c.nodes[0].Write(encryptionFile, fmt.Sprintf(encryption, oldKey))
	c.contains(c.follow(guide, "Create the control plane"), "saved the control-plane keys")
}
