package pki

import (
	"crypto/x509"
	"path/filepath"
	"testing"
)

func TestMonitoring(t *testing.T) {
	dir, spec := filepath.Join(t.TempDir(), "pki"), threeHosts()
	bundle, _ := mustEnsure(t, dir, spec)
	s := Open(dir, Keys{})
	pair, _, err := s.Monitoring(t.Context(), spec)
	must(t, err)
	// This is how etcd and older releases of musterd verify a client.
	mustBeUnknown := func(ca []byte, pair Pair) {
		t.Helper()
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		cert := parse(t, pair.Cert)
		if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
			t.Error("a server that does not know the restriction accepts the certificate")
		}
		must(t, cert.CheckSignatureFrom(parse(t, ca)))
	}
	mustBeUnknown(bundle.CA, pair)
	if bundle, changes := mustEnsure(t, dir, spec); len(changes) > 0 || !samePair(bundle.Clients[MonitoringUser], pair) {
		t.Errorf("made %v again", changes)
	}
	must(t, rotate(t, s, spec))
	bundle, _ = mustEnsure(t, dir, spec)
	mustBeUnknown(bundle.CA, bundle.Clients[MonitoringUser])
	_, _, err = s.Client(t.Context(), spec, MonitoringUser)
	wantError(t, err, "is not a valid client name", "letters")
}
