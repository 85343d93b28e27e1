package kvserver

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"time"

	"muster/kvserver/report"
)

// warnOfExpiry logs the certificates that end soon: at the start, and then once a day.
func (s *Server) warnOfExpiry(ctx context.Context) error {
	for daily := time.Tick(24 * time.Hour); ; {
		logExpiring(s.config, time.Now())
		select {
		case <-daily:
		case <-ctx.Done():
			return nil
		}
	}
}

func logExpiring(c Config, now time.Time) {
	files := []string{c.ClientTLS.Cert, c.ClientTLS.CA, c.PeerTLS.Cert, c.PeerTLS.ClientCert, c.PeerTLS.CA}
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		text, _ := os.ReadFile(file) // a connection reports a file that cannot be read
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil || !report.ExpiresSoon(cert.NotBefore, cert.NotAfter, now) {
				continue
			}
			message, fix := "a certificate expires soon", "renew it; with muster, run muster certs renew"
			if now.After(cert.NotAfter) {
				message = "a certificate has expired"
			}
			if cert.IsCA {
				fix = "rotate the CA; with muster, run muster certs rotate-ca"
			}
			c.Logger.Warn(message, "file", file, "subject", cert.Subject.String(), "expires", cert.NotAfter, "hint", fix)
		}
	}
}
