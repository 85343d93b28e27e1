package tlsfiles

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
)

// A monitoring certificate gives access to metrics and health only. muster signs it with the key
// of the CA, but under another name. A server that does not know the restriction does not know
// that issuer either, and refuses the certificate. Package pki has the same names.
const (
	monitoringUser   = "muster:monitoring"
	monitoringIssuer = "muster:monitoring-issuer"
)

var errMonitoring = errors.New("a monitoring certificate is not valid on this port")

// IsMonitoring reports whether the other side has presented a monitoring certificate.
func IsMonitoring(state tls.ConnectionState) bool {
	if len(state.PeerCertificates) == 0 {
		return false
	}
	certificate := state.PeerCertificates[0]
	return certificate.Subject.CommonName == monitoringUser || certificate.Issuer.CommonName == monitoringIssuer
}

// trust is a CA bundle.
type trust struct {
	pool *x509.CertPool
	// monitoring also has the key of each CA under the name monitoringIssuer.
	monitoring *x509.CertPool
}

func parseTrust(contents [][]byte) (*trust, error) {
	t := &trust{pool: x509.NewCertPool()}
	if !t.pool.AppendCertsFromPEM(contents[0]) {
		return nil, errors.New("the file contains no PEM certificate")
	}
	t.monitoring = t.pool.Clone()
	for block, rest := pem.Decode(contents[0]); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !ca.IsCA && ca.Version > 1 {
			continue
		}
		// A CA whose key cannot be put into a certificate stays usable for other clients.
		if issuer, err := asMonitoringIssuer(ca); err == nil {
			t.monitoring.AddCert(issuer)
		}
	}
	return t, nil
}

// asMonitoringIssuer returns a root certificate with the key and the lifetime of a CA. Nobody
// verifies the signature of a root, so any key can sign it.
func asMonitoringIssuer(ca *x509.Certificate) (*x509.Certificate, error) {
	_, signer, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: monitoringIssuer}, SubjectKeyId: ca.SubjectKeyId, NotBefore: ca.NotBefore, NotAfter: ca.NotAfter,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, ca.PublicKey, signer)
	if err != nil {
		return nil, fmt.Errorf("trust %q for monitoring: %w", ca.Subject.CommonName, err)
	}
	return x509.ParseCertificate(der)
}
