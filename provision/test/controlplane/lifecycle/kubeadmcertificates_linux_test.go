package lifecycle

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"maps"
	"time"

	"muster/provision/test/support/testenv/realhost"

	"gopkg.in/yaml.v3"
)

const kubeadmPKI = "/etc/kubernetes/pki/"

const controlPlaneProcesses = "pgrep -f '^kube-(apiserver|controller-manager|scheduler) '"

// writeAged puts a certificate for the kube-apiserver that ends after some time into /root/aged.crt.
func (c *cluster) writeAged(node *realhost.Host, left time.Duration) {
	load := func(name string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(node.Path(kubeadmPKI+name+".crt"), node.Path(kubeadmPKI+name+".key"))
		if err != nil {
			c.t.Fatal(err)
		}
		return pair
	}
	ca, cert := load("ca"), load("apiserver").Leaf
	cert.NotAfter = time.Now().Add(left)
	cert.NotBefore = cert.NotAfter.AddDate(-1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
	if err != nil {
		c.t.Fatal(err)
	}
	node.Write("/root/aged.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
}

// letMusterRenew sets kubernetes.renewCertificates.
func (c *cluster) letMusterRenew() {
	var file, more map[string]any
	err := errors.Join(yaml.Unmarshal([]byte(c.read(c.Dir+"/muster.yaml")), &file),
		yaml.Unmarshal([]byte(c.block(guide, "Renew certificates", "yaml")), &more))
	own, _ := file["kubernetes"].(map[string]any)
	maps.Copy(more["kubernetes"].(map[string]any), own)
	maps.Copy(file, more)
	text, unwritten := yaml.Marshal(file)
	if err := errors.Join(err, unwritten); err != nil {
		c.t.Fatal(err)
	}
	c.Write("muster.yaml", string(text))
}

// renewsKubeadmCertificates lets the certificate of the kube-apiserver end after some time, and follows the finding.
func (c *cluster) renewsKubeadmCertificates(code string, left time.Duration) {
	node := c.nodes[0]
	c.writeAged(node, left)
	node.Must(controlPlaneProcesses + " >processes; sha256sum /etc/kubernetes/{admin,controller-manager,scheduler}.conf >sums")
	c.diagnoses(code, "cat aged.crt >"+kubeadmPKI+"apiserver.crt")
	c.settled(node)
	node.Must("if " + controlPlaneProcesses + " | grep -xFf processes || sha256sum -c sums | grep OK; then exit 1; fi")
}
