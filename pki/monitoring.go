package pki

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"path/filepath"
)

// The names by which musterd knows a monitoring certificate; see kvserver/tlsfiles.
const (
	// MonitoringUser is its common name, which no other client can have. musterd gives it access to
	// metrics and health only.
	MonitoringUser = "muster:monitoring"
	// monitoringIssuer is the name under which the CA signs it. musterd trusts the key of its CA
	// under this name, too. A server that would give the certificate full access knows no such
	// issuer, and refuses it.
	monitoringIssuer = "muster:monitoring-issuer"
)

// monitoring is the certificate for Prometheus. It is in a directory of its own, because older
// releases would issue a file in clients/ again as an ordinary client.
func monitoring() leaf {
	l := client(MonitoringUser)
	l.path = filepath.Join(clientsDir, "monitoring", "prometheus")
	return l
}

// Monitoring returns the certificate that gives access to metrics and health only, made when it
// is not there or does not fit. An external CA signs it under its own name: then only a musterd
// that knows MonitoringUser restricts it.
func (s *Store) Monitoring(ctx context.Context, spec Spec) (Pair, []Change, error) {
	return s.ensureClient(ctx, spec, monitoring())
}

// issuerOf returns the CA with the name under which it signs a leaf.
func (ca authority) issuerOf(want leaf) authority {
	if want.role == Client && want.commonName == MonitoringUser {
		ca.cert = renamed(*ca.cert, monitoringIssuer)
	}
	return ca
}

func renamed(cert x509.Certificate, name string) *x509.Certificate {
	cert.Subject, cert.RawSubject = pkix.Name{CommonName: name}, nil
	return &cert
}
