package simulation

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"muster/kvserver/tlsfiles"
)

// certificateLife is so short that a member which misses a renewal fails within a life.
const certificateLife = 3 * 24 * time.Hour

// authority issues the one certificate that members and clients share.
type authority struct {
	files  tlsfiles.Files
	root   tls.Certificate
	client atomic.Pointer[tls.Config]
}

func newAuthority(dir string) (_ *authority, err error) {
	a := &authority{files: tlsfiles.Files{
		CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "member.crt"), Key: filepath.Join(dir, "member.key"), RequireClientCert: true,
	}}
	a.root, err = a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "CA"}, NotAfter: time.Now().AddDate(10, 0, 0), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	if err != nil {
		return nil, err
	}
	return a, errors.Join(writePEM(a.files.CA, "CERTIFICATE", a.root.Leaf.Raw), a.renew())
}

func (a *authority) renew() error {
	issued, err := a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "root"}, NotAfter: time.Now().Add(certificateLife), IPAddresses: []net.IP{net.ParseIP(host)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(issued.PrivateKey)
	if err != nil {
		return err
	}
	client := &tls.Config{ServerName: host, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{issued}, NextProtos: []string{"h2"}, CurvePreferences: []tls.CurveID{tls.X25519}}
	client.RootCAs.AddCert(a.root.Leaf)
	a.client.Store(client)
	return errors.Join(writePEM(a.files.Key, "PRIVATE KEY", key), writePEM(a.files.Cert, "CERTIFICATE", issued.Leaf.Raw))
}

func (a *authority) sign(template *x509.Certificate) (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	issuer := a.root
	if template.IsCA {
		issuer.Leaf, issuer.PrivateKey = template, private
	}
	template.NotBefore = time.Now()
	encoded, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.PrivateKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(encoded)
	return tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: private, Leaf: leaf}, err
}

// writePEM dates the file by the simulated clock, with which members compare its time.
func writePEM(path, kind string, content []byte) error {
	return errors.Join(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600), os.Chtimes(path, time.Now(), time.Now()))
}
