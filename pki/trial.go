package pki

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

func (ca authority) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range ca.trusted {
		pool.AddCert(cert)
	}
	return pool
}

// try uses a pair in a TLS handshake with itself, in each of its roles, and says why that fails, or "".
func (ca authority) try(pair Pair, want leaf, now time.Time) string {
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		return err.Error()
	}
	if cert.Leaf.Issuer.CommonName == monitoringIssuer { // only musterd knows that name of the CA
		return ""
	}
	at := now
	// The clock of the workstation that has signed may be ahead. The callers judge the dates of the leaf.
	if now.Before(ca.cert.NotBefore) && cert.Leaf.CheckSignatureFrom(ca.cert) == nil {
		early := *ca.cert
		early.NotBefore = time.Time{}
		ca.trusted = []*x509.Certificate{&early}
	}
	if now.Before(cert.Leaf.NotBefore) {
		at = cert.Leaf.NotBefore
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, Time: func() time.Time { return at }, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{cert}, RootCAs: ca.roots(), ClientCAs: ca.roots(), ClientAuth: tls.RequireAndVerifyClientCert,
		CurvePreferences:     []tls.CurveID{tls.CurveP256}, // the key exchange says nothing about a certificate, and the default costs most
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	}
	if names := sansOf(cert.Leaf); want.role != Client && len(names) > 0 {
		config.ServerName = strings.Replace(names[0], "*", "any", 1)
	} else {
		config.InsecureSkipVerify = true // it has no role as a server
	}
	ofServer, ofClient := handshake(config)
	role, err := "server", ofServer
	if err == nil {
		role, err = "client", ofClient
	}
	if err == nil {
		return ""
	}
	if failed := new(tls.CertificateVerificationError); errors.As(err, &failed) {
		err = failed.Err
	}
	return fmt.Sprintf("it fails in a TLS handshake as a %s: %s", role, strings.TrimPrefix(err.Error(), "x509: "))
}

// handshake returns the objections to the certificates of both ends.
func handshake(config *tls.Config) (ofServer, ofClient error) {
	near, far := net.Pipe()
	flight := flightSize(config)
	served := make(chan error, 1)
	go func() {
		served <- tls.Server(wholeFlights(far, flight), config).Handshake()
		_ = far.Close()
	}()
	if ofServer = tls.Client(wholeFlights(near, flight), config).Handshake(); ofServer == nil {
		_, _ = io.Copy(io.Discard, near) // the alert of the server
	}
	_ = near.Close()
	return ofServer, <-served
}

// flightSize is more than one end writes at once: its chain, the names of the CAs, which TLS limits to 64 KiB, and the rest.
func flightSize(config *tls.Config) int {
	size := 96 << 10
	for _, der := range config.Certificates[0].Certificate {
		size += len(der)
	}
	return size
}

// wholeFlights reads all that the other end writes at once. A pipe has no buffer, so an early alert would block both ends.
func wholeFlights(conn net.Conn, size int) net.Conn {
	return bufferedConn{conn, bufio.NewReaderSize(conn, size)}
}

type bufferedConn struct {
	net.Conn
	buffer *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.buffer.Read(p) }

// standIn returns a CA with the dates, constraints and usages of another one, and a key of its own. It shows what
// that CA may sign, without its key.
func standIn(of *x509.Certificate) (authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return authority{}, err
	}
	template := &x509.Certificate{
		RawSubject: of.RawSubject, NotBefore: of.NotBefore, NotAfter: of.NotAfter, BasicConstraintsValid: true, IsCA: true,
		ExtraExtensions: of.Extensions,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return authority{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return authority{cert: cert, trusted: []*x509.Certificate{cert}, key: key}, err
}

// rehearse returns the error that issuing a leaf would end with.
func (r *issuing) rehearse(want leaf) error {
	ca, err := standIn(r.ca.cert)
	if err != nil {
		return err
	}
	pair, err := ca.issue(want, ECDSAP256, middle(ca.cert), r.spec.LeafLifetime)
	if err != nil {
		return err
	}
	return r.unusable(want, ca.try(pair, want, middle(ca.cert)))
}

// unusable takes the result of the trial of a new leaf.
func (r *issuing) unusable(want leaf, reason string) error {
	if reason == "" {
		return nil
	}
	return &Error{
		err:  fmt.Errorf("the CA in %s cannot sign a usable %s: %s", r.dir.root, want.certPath(), reason),
		hint: "use a CA for server and client authentication, and only names that it permits in internalAddress and pki.extraSANs",
	}
}
