package pki

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cloudflare/cfssl/csr"
	"github.com/cloudflare/cfssl/helpers"

	"muster/pki/pemfile"
)

// FormerNames returns the names in the peer certificate on a host that the spec no longer has. A
// host can put anything into that file, so ok is false unless the CA that signs now has issued it
// to this host.
func (b Bundle) FormerNames(spec Spec, host string, installed []byte) (names []string, ok bool) {
	authorities, err := parseCAs(b.CA)
	cert := pemfile.Leaf(installed)
	want, listed := spec.peer(host)
	if err != nil || cert == nil || !listed || cert.CheckSignatureFrom(authorities[0]) != nil || cert.Subject.CommonName != want.commonName {
		return nil, false
	}
	return missingFrom(want.sans, sansOf(cert)), true
}

// Interim returns the peer certificate of a host in the directory, signed again with further names,
// for the time in which the members change their addresses. It is not saved. It has the same key
// and the same dates, so that Current does not take it for a renewal by somebody else.
func (s *Store) Interim(ctx context.Context, spec Spec, host string, names []string) (text []byte, err error) {
	want, listed := spec.peer(host)
	if !listed {
		return nil, fmt.Errorf("create an interim certificate: the cluster has no host %q", host)
	}
	err = s.locked(ctx, func(d directory) error {
		run := &issuing{spec: spec, dir: d, vault: &s.vault, now: s.now()}
		if err := run.loadCA(); err != nil {
			return err
		}
		text, err = run.widen(want, names)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("add the former address to the certificate %s: %w", want.certPath(), err)
	}
	return text, nil
}

func (r *issuing) widen(want leaf, names []string) ([]byte, error) {
	pair, err := r.leaf(want)
	if err != nil {
		return nil, err
	}
	cert, err := parseLeaf(pair)
	if err != nil {
		return nil, err
	}
	key, err := helpers.ParsePrivateKeyPEM(pair.Key)
	if err != nil {
		return nil, err
	}
	quietly()
	request, err := csr.Generate(key, &csr.CertificateRequest{CN: want.commonName, Hosts: slices.Concat(sansOf(cert), names)})
	if err != nil {
		return nil, err
	}
	if err := r.unlock(); err != nil {
		return nil, err
	}
	issued := cert.NotBefore.Add(backdate)
	return r.ca.signRequest(request, want.usages, nil, issued, cert.NotAfter.Sub(issued))
}

// peer returns the peer certificate of a host.
func (s Spec) peer(host string) (_ leaf, listed bool) {
	for _, want := range s.leaves() {
		if want.path == filepath.Join(hostsDir, host, peerName) {
			return want, true
		}
	}
	return leaf{}, false
}
