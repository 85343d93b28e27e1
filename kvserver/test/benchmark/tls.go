package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// identity is the one certificate of a run: its CA, and that of all members and clients.
type identity struct {
	cert, key []byte
	client    *tls.Config
}

var theIdentity = sync.OnceValues(newIdentity)

func newIdentity() (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "benchmark"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.ParseIP(loopback)},
	}
	for i := range mostMembers {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(hostAddress(i)))
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	id := &identity{
		cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		client: &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}, NextProtos: []string{"h2"}},
	}
	id.client.RootCAs.AppendCertsFromPEM(id.cert)
	return id, err
}

// saveIdentity returns the paths of the certificate and the key.
func saveIdentity(dir string) (cert, key string, err error) {
	id, err := theIdentity()
	if err != nil {
		return "", "", err
	}
	cert, key = filepath.Join(dir, "benchmark.crt"), filepath.Join(dir, "benchmark.key")
	return cert, key, errors.Join(os.WriteFile(cert, id.cert, 0o600), os.WriteFile(key, id.key, 0o600))
}

// mutualTLS returns the flags of a member for both ports.
func mutualTLS(cert, key string) (flags []string) {
	for _, prefix := range []string{"--", "--peer-"} {
		flags = append(flags, prefix+"cert-file", cert, prefix+"key-file", key, prefix+"trusted-ca-file", cert, prefix+"client-cert-auth")
	}
	return flags
}
