// Package tlsfiles creates TLS configurations from certificate files.
//
// Every handshake uses the current files: a renewed certificate, CA bundle or
// revocation list applies from the next connection on, without a restart. If a file
// cannot be loaded, the last good version stays in use, and the error is logged
// once.
package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"muster/kvserver/hint"
)

// Files contains the paths of the PEM files, and the rules for the certificates of
// the other side. The zero value means no TLS.
type Files struct {
	Cert, Key string
	// ClientCert and ClientKey are for outgoing connections. If both are empty, Cert
	// and Key are used.
	ClientCert, ClientKey string
	// CA is the bundle that the other side's certificate must chain to. A
	// server with a bundle requires certificates of its clients, as etcd's do.
	CA string
	// RequireClientCert refuses clients without a certificate of the CA.
	RequireClientCert bool
	// CRL lists certificates that are refused although the CA signed them, in
	// DER or PEM.
	CRL string
	// AllowedCNs and AllowedHostnames restrict which certificates are accepted. Only
	// one of them may be set.
	AllowedCNs, AllowedHostnames []string
	// SkipAddressCheck accepts peer certificates for other addresses; see
	// CheckAddress.
	SkipAddressCheck bool
	// Auto generates a certificate if none is configured; see SelfSign.
	Auto bool
	// Unverified trusts every server, for certificates that nobody signed.
	Unverified bool

	// CipherSuites are names of TLS 1.2 suites; Go's choice when empty.
	CipherSuites []string
	// MinVersion and MaxVersion are TLS1.2 or TLS1.3; empty means 1.2 and the
	// newest.
	MinVersion, MaxVersion string
}

// Enabled reports whether a certificate is configured.
func (f Files) Enabled() bool { return f.Cert != "" || f.Key != "" }

// Credentials are Files that have been read.
type Credentials struct {
	files       Files
	base        *tls.Config
	server      *reloaded[*tls.Certificate]
	client      *reloaded[*tls.Certificate]
	trust       *reloaded[*trust]
	revocations *reloaded[revocations]
}

// Open reads the files. It fails when one is missing, does not parse, or does
// not belong to its key.
func (f Files) Open(logger *slog.Logger) (*Credentials, error) {
	c := &Credentials{files: f}
	var err error
	if c.base, err = f.base(); err != nil {
		return nil, err
	}
	if c.server, err = openPair(f.Cert, f.Key, logger); err != nil {
		return nil, err
	}
	c.client = c.server
	if f.ClientCert != "" || f.ClientKey != "" {
		if c.client, err = openPair(f.ClientCert, f.ClientKey, logger); err != nil {
			return nil, err
		}
	}
	switch {
	case f.CA != "":
		if c.trust, err = openReloaded("the trusted CA", []string{f.CA}, parseTrust, logger); err != nil {
			return nil, err
		}
	case f.RequireClientCert:
		return nil, hint.Add(errors.New("client certificates are required, but there is no trusted CA file"), "pass --trusted-ca-file, or --peer-trusted-ca-file for the peer port")
	}
	if f.CRL != "" {
		if c.revocations, err = openReloaded("the revocation list", []string{f.CRL}, parseRevocations, logger); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// base is what both sides have in common.
func (f Files) base() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	var err error
	if f.MinVersion != "" {
		if config.MinVersion, err = tlsutil.GetTLSVersion(f.MinVersion); err != nil {
			return nil, err
		}
	}
	if config.MaxVersion, err = tlsutil.GetTLSVersion(f.MaxVersion); err != nil {
		return nil, err
	}
	if config.MaxVersion != 0 && config.MinVersion > config.MaxVersion {
		return nil, fmt.Errorf("min version (%s) is greater than max version (%s)", f.MinVersion, f.MaxVersion)
	}
	if len(f.CipherSuites) > 0 {
		if config.MinVersion == tls.VersionTLS13 {
			return nil, errors.New("cipher suites cannot be configured when only TLS1.3 is enabled")
		}
		if config.CipherSuites, err = tlsutil.GetCipherSuites(f.CipherSuites); err != nil {
			return nil, err
		}
	}
	if len(f.AllowedCNs) > 0 && len(f.AllowedHostnames) > 0 {
		return nil, hint.Add(fmt.Errorf("allowed CNs and allowed hostnames are mutually exclusive (cns=%q, hostnames=%q)", f.AllowedCNs, f.AllowedHostnames), "remove one")
	}
	return config, nil
}

// Server returns the configuration of the listening side, which negotiates one
// of the protocols. They are given here, and not set by the caller, because
// every handshake may have a configuration of its own. It refuses monitoring certificates.
func (c *Credentials) Server(protocols ...string) *tls.Config {
	verify := func(state tls.ConnectionState) error {
		if IsMonitoring(state) {
			return errMonitoring
		}
		return c.verify(state)
	}
	return c.listening(protocols, verify, func() *x509.CertPool { return c.trust.get().pool })
}

// MonitoredServer is Server that also accepts monitoring certificates. The caller must restrict
// the connections for which IsMonitoring is true.
func (c *Credentials) MonitoredServer(protocols ...string) *tls.Config {
	return c.listening(protocols, c.verify, func() *x509.CertPool { return c.trust.get().monitoring })
}

func (c *Credentials) listening(protocols []string, verify func(tls.ConnectionState) error, roots func() *x509.CertPool) *tls.Config {
	outer := c.base.Clone()
	outer.NextProtos = protocols
	outer.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.server.get(), nil }
	outer.VerifyConnection = verify
	if c.trust == nil {
		return outer
	}
	// A configuration keeps the keys of the sessions that may be resumed, so it
	// lasts until the bundle changes.
	var mu sync.Mutex
	var pool *x509.CertPool
	var config *tls.Config
	outer.ClientAuth = tls.RequireAndVerifyClientCert
	outer.ClientCAs = roots()
	outer.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		mu.Lock()
		defer mu.Unlock()
		if now := roots(); now != pool {
			pool, config = now, outer.Clone()
			config.GetConfigForClient, config.ClientCAs = nil, now
		}
		return config, nil
	}
	return outer
}

// Client returns the configuration of the dialing side: it presents the client
// certificate and trusts only the CA (the system's roots when CA is empty).
func (c *Credentials) Client() *tls.Config {
	config := c.base.Clone()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.client.get(), nil }
	config.VerifyConnection = c.verify
	switch {
	case c.files.Unverified:
		config.InsecureSkipVerify = true
	case c.trust != nil:
		// The library would verify with the bundle of the time when config was
		// made; the same is done below with the present one.
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if err := verifyChain(state.PeerCertificates, x509.VerifyOptions{DNSName: state.ServerName, Roots: c.trust.get().pool}); err != nil {
				return err
			}
			return c.verify(state)
		}
	}
	return config
}

func openPair(cert, key string, logger *slog.Logger) (*reloaded[*tls.Certificate], error) {
	if cert == "" || key == "" {
		return nil, fmt.Errorf("both a certificate and a key are required, but the certificate is %q and the key %q", cert, key)
	}
	what := fmt.Sprintf("certificate %s and key %s", cert, key)
	return openReloaded(what, []string{cert, key}, func(contents [][]byte) (*tls.Certificate, error) {
		pair, err := tls.X509KeyPair(contents[0], contents[1])
		return &pair, err
	}, logger)
}
