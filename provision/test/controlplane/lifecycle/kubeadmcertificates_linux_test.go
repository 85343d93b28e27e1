package lifecycle

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"
)

const kubeadmPKI = "/etc/kubernetes/pki/"

// renewsKubeadmCertificates lets the certificate of the kube-apiserver end after some time, and follows the finding.
func (c *cluster) renewsKubeadmCertificates(code string, left time.Duration) {
	node := c.nodes[0]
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
	const processes = "pgrep -f '^kube-(apiserver|controller-manager|scheduler) '"
	node.Must(processes + " >processes; sha256sum /etc/kubernetes/{admin,controller-manager,scheduler}.conf >sums")
	c.diagnoses(code, "cat aged.crt >"+kubeadmPKI+"apiserver.crt")
	c.settled(node)
	node.Must("if " + processes + " | grep -xFf processes || sha256sum -c sums | grep OK; then exit 1; fi")
}
