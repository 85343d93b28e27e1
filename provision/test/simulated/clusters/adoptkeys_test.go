package clusters

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/test/support/installers"
)

func (l *lab) mustHaveAlgorithm(when string, want pki.Algorithm) {
	l.t.Helper()
	for _, name := range []string{"ca.crt", "hosts/controller-0/server.crt", "hosts/controller-0/peer.crt", "apiserver-etcd-client.crt"} {
		text, err := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, name))
		if got := pki.AlgorithmOf(pemfile.Leaf(text)); got != want {
			l.t.Errorf("%s %s is %s (%v), want %s", when, name, got, err, want)
		}
	}
}

func TestAdoptedKeysKeepTheirAlgorithm(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubespray, 1, func(c *installers.Cluster) { c.Algorithm = pki.MLDSA87 })
	const other = "pki: {keyAlgorithm: ecdsa-p384}\n"
	for extra, warns := range map[string]bool{other: true, "": false} {
		a.load(extra)
		takeover, err := provision.CheckAdoption(a.context(), a.cluster, a.opts)
		if err != nil {
			a.fatal(err)
		}
		if said := strings.Join(takeover.Warnings, "\n"); strings.Contains(said, "key changes from ml-dsa-87 to ecdsa-p384") != warns {
			t.Errorf("with %q the warnings are:\n%s", extra, said)
		}
	}
	a.load("")
	a.mustAdopt()
	a.mustHaveAlgorithm("after adopt", pki.MLDSA87)
	a.rotate("")
	a.mustHaveAlgorithm("after rotate-ca", pki.MLDSA87)

	a.load(other)
	a.mustApply()
	a.rotate("")
	a.mustHaveAlgorithm("after a choice", pki.ECDSAP384)
	namesChange := func(text string) bool {
		return strings.Contains(text, "the CA key changes from ml-dsa-87 to ecdsa-p384")
	}
	if warnings := a.events.texts(engine.Warning); !slices.ContainsFunc(warnings, namesChange) {
		t.Errorf("the warnings of rotate-ca: %q", warnings)
	}
}

func TestAdoptNamesAnUnparsableKey(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1)
	unparsable := []byte("-----BEGIN PRIVATE KEY-----\nMAA=\n-----END PRIVATE KEY-----\n")
	if err := os.WriteFile(a.hosts[0].Path("/etc/etcd/pki/ca.key"), unparsable, 0o600); err != nil {
		t.Fatal(err)
	}
	a.mustRefuse(provision.AdoptOptions{}, "/etc/etcd/pki/ca.key cannot be parsed: asn1")
	a.mustRefuse(provision.AdoptOptions{CAKey: unparsable}, "the file in --ca-key cannot be parsed: asn1")
}
