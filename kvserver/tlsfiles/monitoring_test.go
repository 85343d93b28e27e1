package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"testing"

	"muster/pki"
)

// An external CA signs a monitoring certificate under its own name, so the chain does not tell.
func TestMonitoringCertificateOfAnExternalCA(t *testing.T) {
	files, _ := lay(t)
	credentials := open(t, files, io.Discard)
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: pki.MonitoringUser}}}}
	if err := credentials.Server().VerifyConnection(state); err == nil {
		t.Error("a port without a restriction accepts it")
	}
	if err := credentials.MonitoredServer().VerifyConnection(state); err != nil || !IsMonitoring(state) {
		t.Errorf("on the client port: %v, restricted: %v", err, IsMonitoring(state))
	}
}
