package pki

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// Limits are the settings of a member that narrow its TLS connections. The zero value has none.
type Limits struct {
	// CipherSuites and MaxVersion are as in tls.Config.
	CipherSuites []uint16
	MaxVersion   uint16
	// A list that is not empty has the common names or the host names of which a certificate needs one.
	PeerCNs, PeerNames, ClientNames []string
}

// Limit is a field of Limits.
type Limit int

// The limits that certificates can conflict with.
const (
	LimitCipherSuites Limit = iota
	LimitPeerCNs
	LimitPeerNames
	LimitClientNames
	LimitMaxVersion
)

// Conflict is a certificate that a member could not use, or would refuse.
type Conflict struct {
	Limit  Limit
	Reason string
}

// Conflicts tries the certificates of a bundle with the limits of one host. A certificate that the bundle
// lacks is tried as it would be issued for the spec. Each limit is reported once.
func (b Bundle) Conflicts(spec Spec, host string, limits Limits) (found []Conflict, err error) {
	now := time.Now()
	ca, err := standIn(&x509.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour)})
	if err != nil {
		return nil, err
	}
	for _, want := range spec.leaves() {
		judges := limits.judgesOf(want, host)
		if len(judges) == 0 {
			continue
		}
		pair := want.load(b)
		cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil { // it is still to be issued
			algorithm := spec.leafAlgorithm(want, func(l leaf) []byte { return l.load(b).Cert }, b.CA)
			if cert, err = ca.issueForTLS(want, algorithm, now); err != nil {
				return nil, err
			}
		}
		for _, limit := range judges {
			reported := slices.ContainsFunc(found, func(c Conflict) bool { return c.Limit == limit })
			if reason := limits.objection(limit, cert); reason != "" && !reported {
				found = append(found, Conflict{limit, want.certPath() + " " + reason})
			}
		}
	}
	return found, nil
}

func (ca authority) issueForTLS(want leaf, algorithm Algorithm, now time.Time) (tls.Certificate, error) {
	pair, err := ca.issue(want, algorithm, now, time.Hour)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(pair.Cert, pair.Key)
}

// judgesOf returns the limits of a host that are set, and that a leaf has to pass.
func (l Limits) judgesOf(want leaf, host string) (limits []Limit) {
	own, otherPeer := want.host == host, want.role == Peer && want.host != host
	for limit, applies := range []bool{
		LimitCipherSuites: own && len(l.CipherSuites) > 0,
		LimitPeerCNs:      otherPeer && len(l.PeerCNs) > 0,
		LimitPeerNames:    otherPeer && len(l.PeerNames) > 0,
		LimitClientNames:  want.path == healthcheckClient && len(l.ClientNames) > 0,
		LimitMaxVersion:   own && l.MaxVersion == tls.VersionTLS12,
	} {
		if applies {
			limits = append(limits, Limit(limit))
		}
	}
	return limits
}

// objection says why a certificate does not pass a limit, or "".
func (l Limits) objection(limit Limit, cert tls.Certificate) string {
	isFor := func(name string) bool { return cert.Leaf.VerifyHostname(name) == nil }
	needsTLS13 := cert.Leaf.PublicKeyAlgorithm == x509.MLDSA // the cipher suites do not apply to it
	switch {
	case limit == LimitPeerCNs && !slices.Contains(l.PeerCNs, cert.Leaf.Subject.CommonName):
		return "has the common name " + cert.Leaf.Subject.CommonName
	case limit == LimitPeerNames && !slices.ContainsFunc(l.PeerNames, isFor),
		limit == LimitClientNames && !slices.ContainsFunc(l.ClientNames, isFor):
		return "has none of these names"
	case limit == LimitMaxVersion && needsTLS13:
		return "has an ML-DSA key, which needs TLS 1.3"
	case limit == LimitCipherSuites && !needsTLS13 && !l.negotiates(cert):
		return fmt.Sprintf("has an %v key, which none of these suites can use", cert.Leaf.PublicKeyAlgorithm)
	}
	return ""
}

func (l Limits) negotiates(cert tls.Certificate) bool {
	ofServer, ofClient := handshake(&tls.Config{
		MinVersion: tls.VersionTLS12, MaxVersion: l.MaxVersion, CipherSuites: l.CipherSuites, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true, // try judges the chain
	})
	return ofServer == nil && ofClient == nil
}
