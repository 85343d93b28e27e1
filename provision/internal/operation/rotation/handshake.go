package rotation

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/step/membership"
)

// Served is what one endpoint of a member shows.
type Served struct {
	Endpoint string
	Role     pki.Role
	etcdclient.Handshake
	Err error // there was no handshake
}

// LookAtServed makes a handshake with every endpoint of the host's member, in
// the order of their URLs.
func LookAtServed(ctx context.Context, h *engine.Host, client pki.Pair) []Served {
	var all []Served
	for _, e := range endpoints(h) {
		call, cancel := context.WithTimeout(ctx, h.Remote.Limit(membership.CallTimeout))
		shown, err := etcdclient.TryHandshake(call, e.url, client, connpool.Through(h.Remote).DialContext)
		cancel()
		all = append(all, Served{Endpoint: e.url, Role: e.role, Handshake: shown, Err: err})
	}
	return all
}

// staleError is a member that answers, and does not use what is installed.
type staleError struct{ text string }

func (e *staleError) Error() string { return e.text }

// proof asks a member whether it uses what is installed. It returns a *staleError when the
// member does not, and any other error when that is not known.
type proof func(context.Context, *engine.Host) error

// endpoint is a port of a member that speaks TLS, and the role of the
// certificate that it serves.
type endpoint struct {
	url  string
	role pki.Role
}

// endpoints are those of a host's member. Where it listens on every address,
// the one that it advertises stands for all.
func endpoints(h *engine.Host) []endpoint {
	if at := installedAt(h); moves(h) {
		return []endpoint{{at.ClientURL, pki.Server}, {at.PeerURL, pki.Peer}}
	}
	all := []endpoint{{h.Want.Member.ClientURL, pki.Server}}
	for _, u := range h.ClientListenURLs() {
		if u != h.Want.Member.ClientURL && !strings.Contains(u, "//0.0.0.0:") {
			all = append(all, endpoint{u, pki.Server})
		}
	}
	return append(all, endpoint{h.Want.Member.PeerURL, pki.Peer})
}

// shakeAll makes a handshake with every endpoint of the host's member.
func shakeAll(
	ctx context.Context, h *engine.Host, pair pki.Pair, judge func(url string, role pki.Role, shown etcdclient.Handshake) error,
) error {
	for _, e := range endpoints(h) {
		call, cancel := context.WithTimeout(ctx, h.Remote.Limit(membership.CallTimeout))
		shown, err := etcdclient.TryHandshake(call, e.url, pair, connpool.Through(h.Remote).DialContext)
		cancel()
		if err == nil {
			err = judge(e.url, e.role, shown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// servesItsLeaves proves that a member serves, on every endpoint, the
// certificate that the bundle has for it.
func (r *Rotation) servesItsLeaves(ctx context.Context, h *engine.Host) error {
	pairs := r.desired.Bundle.Hosts[h.Name]
	return shakeAll(ctx, h, r.desired.Bundle.HealthcheckClient, func(url string, role pki.Role, shown etcdclient.Handshake) error {
		pair := pairs.Server
		if role == pki.Peer {
			pair = pairs.Peer
		}
		want, err := parseCertificate(pair.Cert)
		if err != nil {
			return fmt.Errorf("the %s certificate of %s: %w", role, h.Name, err)
		}
		if !shown.Served.Equal(want) {
			return &staleError{fmt.Sprintf("%s serves the certificate %x on %s, not %x", h.Name, shown.Served.SerialNumber, url, want.SerialNumber)}
		}
		return nil
	})
}

// trusts proves that a member admits clients of the CA of a pair.
func trusts(pair pki.Pair) proof {
	return func(ctx context.Context, h *engine.Host) error {
		return shakeAll(ctx, h, pair, func(url string, _ pki.Role, shown etcdclient.Handshake) error {
			if shown.Stranger {
				return &staleError{fmt.Sprintf("%s does not trust the new CA on %s", h.Name, url)}
			}
			return nil
		})
	}
}

// trustsNoMore proves that a member refuses clients of the CA of a pair. A
// pair that is empty proves nothing and is not asked about.
func trustsNoMore(pair pki.Pair) proof {
	return func(ctx context.Context, h *engine.Host) error {
		if len(pair.Cert) == 0 || len(pair.Key) == 0 {
			return nil
		}
		return shakeAll(ctx, h, pair, func(url string, _ pki.Role, shown etcdclient.Handshake) error {
			if !shown.Stranger && !expired(pair) {
				return &staleError{fmt.Sprintf("%s still trusts the old CA on %s", h.Name, url)}
			}
			return nil
		})
	}
}

// expired says that a client is refused for its age, whoever signed it.
func expired(pair pki.Pair) bool {
	cert, err := parseCertificate(pair.Cert)
	return err != nil || time.Now().After(cert.NotAfter)
}

func parseCertificate(text []byte) (*x509.Certificate, error) {
	if cert := pemfile.Leaf(text); cert != nil {
		return cert, nil
	}
	return nil, errors.New("not a certificate")
}

// ReadCertificates reads the certificates and keys that the host has of those
// it should have, by the last element of their paths.
func ReadCertificates(ctx context.Context, h *engine.Host) (map[string][]byte, error) {
	var paths []string
	for _, f := range h.Want.Files {
		if isCertificateFile(f.Path) {
			paths = append(paths, f.Path)
		}
	}
	files, err := h.ReadSecret(ctx, "read the certificates", paths)
	if err != nil {
		return nil, err
	}
	byName := map[string][]byte{}
	for name, text := range files {
		byName[path.Base(name)] = text
	}
	return byName, nil
}

func isCertificateFile(name string) bool {
	return path.Ext(name) == ".crt" || path.Ext(name) == ".key"
}
