package kvserver

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestExpiringCertificatesAreLogged(t *testing.T) {
	now, key := time.Now(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for _, c := range []struct {
		lifetime, left int // days
		isCA           bool
		want           string
	}{
		{365, 31, false, "^$"},
		{365, 29, false, "expires soon.*certs renew"},
		{30, 6, false, "^$"},
		{30, 4, false, "expires soon"},
		{365, -1, false, "has expired"},
		{3650, 29, true, "expires soon.*rotate-ca"},
	} {
		cert := &x509.Certificate{NotBefore: now.AddDate(0, 0, c.left-c.lifetime), NotAfter: now.AddDate(0, 0, c.left), IsCA: c.isCA, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
		var log strings.Builder
		config := Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		config.PeerTLS.Cert = filepath.Join(t.TempDir(), "peer.crt")
		if err := errors.Join(err, os.WriteFile(config.PeerTLS.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)); err != nil {
			t.Fatal(err)
		}
		if logExpiring(config, now); !regexp.MustCompile(c.want).MatchString(log.String()) {
			t.Errorf("%+v: logged %q", c, &log)
		}
	}
}
