package testclient

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"muster/kvserver/tlsfiles"
	"muster/pki"
)

// Certificates creates certificates for a server and a client. It returns the common
// name of the client, too.
func Certificates(t *testing.T) (files tlsfiles.Files, client *tls.Config, name string) {
	t.Helper()
	dir := t.TempDir()
	bundle, _, err := pki.Open(filepath.Join(dir, "pki"), pki.Keys{}).Ensure(t.Context(), pki.Spec{
		Algorithm: pki.ECDSAP256, CALifetime: 24 * time.Hour, LeafLifetime: time.Hour,
		Hosts: []pki.Host{{Name: "m1", SANs: []string{"127.0.0.1"}}},
	})

	if err != nil {
		t.Fatal(err)
	}
	save := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	pair, err := tls.X509KeyPair(bundle.HealthcheckClient.Cert, bundle.HealthcheckClient.Key)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(bundle.CA)
	files = tlsfiles.Files{
		Cert: save("server.crt", bundle.Hosts["m1"].Server.Cert), Key: save("server.key", bundle.Hosts["m1"].Server.Key),
		CA: save("ca.crt", bundle.CA), RequireClientCert: true,
	}
	client = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, RootCAs: pool}
	return files, client, pair.Leaf.Subject.CommonName
}
