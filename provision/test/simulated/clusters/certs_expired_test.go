package clusters

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/host/actual"
)

// age lets time pass for a cluster: every leaf, and the CA too if told so, is
// replaced, here and on the hosts, by one of the same name and key that is two
// days old and has the given time left.
func (l *lab) age(left time.Duration, withCA bool) {
	l.t.Helper()
	dir := l.cluster.PKI.Dir
	ca, err := tls.LoadX509KeyPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"))
	if err != nil {
		l.t.Fatal(err)
	}
	aged := func(name string) []byte {
		l.t.Helper()
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			l.t.Fatal(err)
		}
		block, _ := pem.Decode(data)
		old, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			l.t.Fatal(err)
		}
		template := *old
		template.NotBefore, template.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(left)
		template.SignatureAlgorithm, template.AuthorityKeyId = x509.UnknownSignatureAlgorithm, nil
		der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, old.PublicKey, ca.PrivateKey)
		if err != nil {
			l.t.Fatal(err)
		}
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			l.t.Fatal(err)
		}
		return text
	}
	client := aged("healthcheck-client.crt")
	aged("apiserver-etcd-client.crt")
	put := func(host int, path string, text []byte) {
		l.sh(host, "cat > "+path+" <<'END'\n"+strings.TrimSpace(string(text))+"\nEND\n")
	}
	for i, h := range l.cluster.Hosts {
		put(i, "/etc/muster/pki/healthcheck-client.crt", client)
		for _, name := range []string{"server.crt", "peer.crt"} {
			put(i, "/etc/muster/pki/"+name, aged(filepath.Join("hosts", h.Name, name)))
		}
	}
	if withCA {
		text := aged("ca.crt")
		block, _ := pem.Decode(text)
		sum := sha256.Sum256(block.Bytes)
		for i := range l.cluster.Hosts {
			var record actual.Record
			if err := json.Unmarshal([]byte(l.sh(i, "cat "+"/etc/muster/cluster.json")), &record); err != nil {
				l.t.Fatal(err)
			}
			record.CA = hex.EncodeToString(sum[:])
			line, err := json.Marshal(record)
			if err != nil {
				l.t.Fatal(err)
			}
			put(i, "/etc/muster/cluster.json", line)
			put(i, "/etc/muster/pki/ca.crt", text)
		}
	}
}

// expire ages the certificates until they have expired, and restarts the members.
func (l *lab) expire(withCA bool) {
	l.t.Helper()
	l.age(-time.Hour, withCA)
	for i := range l.cluster.Hosts {
		l.sh(i, "systemctl stop musterd; systemctl start --no-block musterd")
	}
	c := l.checkCertificates()
	for _, f := range c.Certificates {
		if f.Role != pki.CA && len(f.Problems) == 0 {
			l.t.Errorf("%s on %s has not expired: %+v", f.Path, f.On, f)
		}
	}
}

// A year has passed and nobody has looked: every certificate has expired, no
// member admits another one. One command brings the cluster back, with its
// data.
func TestExpiredCertificatesAreRenewed(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	id := l.mustApply().Status.ClusterID
	l.expire(false)
	report, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{})
	if err != nil {
		l.fatal(err)
	}
	if !report.Status.Healthy || report.Status.ClusterID != id {
		t.Errorf("%+v, the cluster was %s", report.Status, id)
	}
	if c := l.checkCertificates(); !c.OK {
		t.Errorf("in the end: %q", certificateProblems(c))
	}
	// Ten years have passed: the CA has expired too.
	l.expire(true)
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{}); err == nil ||
		!strings.Contains(err.Error(), "it expired on") {
		t.Errorf("renew: %v", err)
	}
	if report := l.rotate(""); report.Phase != pki.Settled || !report.Status.Healthy || report.Status.ClusterID != id {
		t.Errorf("%+v, the cluster was %s", report, id)
	}
	if c := l.checkCertificates(); !c.OK {
		t.Errorf("in the end: %q", certificateProblems(c))
	}
	l.mustChangeNothing()
}

// Without the CA key only a new CA helps, and the members cannot be healthy before they use it.
func TestExpiredCertificatesWithoutTheCAKey(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	id := l.mustApply().Status.ClusterID
	l.expire(false)
	if err := os.Remove(filepath.Join(l.cluster.PKI.Dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	l.mustSuggest("muster certs rotate-ca")
	l.rotate(pki.Trusting) // the next run must continue
	if report := l.rotate(""); report.Phase != pki.Settled || !report.Status.Healthy || report.Status.ClusterID != id {
		t.Errorf("%+v, the cluster was %s", report, id)
	}
	l.mustChangeNothing()
}

// The error names the certificate and not the quorum, and its hint leads to a whole cluster.
func TestReplaceWithExpiredCertificates(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.put(0, "k1", "v")
	l.expire(false)
	l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster")
	_, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-2")
	if err == nil || !strings.Contains(err.Error(), "healthcheck-client.crt: it expired on") || !strings.Contains(hint.Of(err), "run muster certs renew") {
		t.Fatalf("error %v, hint %q", err, hint.Of(err))
	}
	l.mustSuggest("muster certs renew", "muster replace controller-2")
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{}); err != nil {
		l.fatal(err)
	}
	l.mustReplace("controller-2")
	if got := l.keys(2); got["k1"] != "v" {
		t.Errorf("the new member has %v", got)
	}
}

// A renewal that is interrupted can leave only this certificate, which snapshots on the host need.
func TestExpiredClientCertificateOnAHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	renew := func() {
		if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{}); err != nil {
			l.fatal(err)
		}
	}
	l.age(-time.Hour, false)
	l.console(l.hosts[0], "cat /etc/muster/pki/healthcheck-client.crt >/etc/muster/expired")
	renew()
	l.console(l.hosts[0], "cat /etc/muster/expired >/etc/muster/pki/healthcheck-client.crt")
	if s := l.status(); s.Healthy || s.Findings[0].Next != "muster certs renew" {
		t.Fatalf("healthy: %v, findings: %+v", s.Healthy, s.Findings)
	}
	renew()
	if s := l.status(); !s.Healthy {
		t.Errorf("%+v", s.Findings)
	}
}
