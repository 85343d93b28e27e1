// Package pki makes and keeps the certificates of one cluster in a directory
// on the operator's workstation: the CA, a server and a peer certificate for
// each host, and certificates of clients. It renews them, replaces the CA in
// phases, opens and closes the CA key, and asks other CAs.
package pki

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Spec says which certificates a cluster needs.
type Spec struct {
	// Algorithm is that of all new keys, and a leaf with another one is replaced. If it is empty, a new key is like the one
	// that it replaces, and a further leaf like the other leaves, or else like its CA. The last choice is ECDSAP256.
	Algorithm Algorithm
	// AdoptedCA and AdoptedLeaf are those of an etcd that is adopted. They count for keys that the directory lacks.
	AdoptedCA, AdoptedLeaf Algorithm
	// CALifetime and LeafLifetime run from now; NotBefore lies five minutes
	// further back. A leaf is cut short rather than outlive its CA.
	CALifetime   time.Duration
	LeafLifetime time.Duration
	Hosts        []Host
	// External says that somebody else signs: the directory holds the CA's
	// certificate and, unless it is complete, requests for what is missing.
	// The algorithm and the lifetimes are then those of new keys only.
	External bool
	// PostponeRenewal makes Ensure and Examine keep a leaf that fits until it
	// has expired, also in the last third of its lifetime.
	PostponeRenewal bool
	// RenewedOnHosts says that kubeadm may renew certificates on the hosts, which makes no
	// directory outdated.
	RenewedOnHosts bool
	// Recipients are the public keys, as ParseRecipient reads them, for which all keys of a new
	// directory are encrypted. Only Share changes those of a directory that has keys.
	Recipients []string
}

// Host is one machine that gets a server and a peer certificate.
type Host struct {
	// Name is the common name and the directory below hosts/.
	Name string
	// SANs are IPs and DNS names in addition to the ones every host gets:
	// its name, localhost, 127.0.0.1 and ::1. Those are left out if the CA may not sign them.
	SANs []string
	// Optional are those of SANs that may be left out, too.
	Optional []string
}

// Pair is a certificate and its private key, both in PEM.
type Pair struct {
	Cert []byte
	Key  []byte
}

// Bundle holds the certificates of a cluster. The CA key is not in it: it
// never leaves this package.
type Bundle struct {
	CA    []byte // PEM: every CA to trust, the one that signs first
	Hosts map[string]HostPairs

	HealthcheckClient   Pair // for muster's own checks
	APIServerEtcdClient Pair // for the kube-apiserver

	Clients map[string]Pair // for whoever else, by name
}

// HostPairs are the certificates of one host.
type HostPairs struct {
	Server Pair
	Peer   Pair
}

// Error is a failure that the operator can do something about.
type Error struct {
	err  error
	hint string
}

func (e *Error) Error() string { return e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// Hint says what to do, in one line.
func (e *Error) Hint() string { return e.hint }

// check reports what would make the spec unsafe or useless.
func (s Spec) check() error {
	if s.Algorithm != "" && s.Algorithm.request() == nil {
		return fmt.Errorf("create certificates: unknown key algorithm %q", s.Algorithm)
	}
	if s.CALifetime <= 0 || s.LeafLifetime <= 0 {
		return fmt.Errorf("create certificates: lifetimes %s and %s must be positive", s.CALifetime, s.LeafLifetime)
	}
	seen := map[string]bool{}
	for _, h := range s.Hosts {
		if h.Name == "" || h.Name == "." || !filepath.IsLocal(h.Name) || filepath.Base(h.Name) != h.Name {
			return fmt.Errorf("create certificates: %q is not a valid host name for a directory", h.Name)
		}
		if seen[h.Name] {
			return fmt.Errorf("create certificates: host %q is listed twice", h.Name)
		}
		seen[h.Name] = true
	}
	return nil
}

// tidy reports whether a file name is one that muster puts, or leaves behind,
// in a PKI directory that has no CA yet.
func tidy(entry os.DirEntry) bool {
	own := []string{hostsDir, kubernetesDir, MembersDir, gitignore, lockFile, caRecipients}
	return slices.Contains(own, entry.Name()) || isTemporary(entry.Name())
}
