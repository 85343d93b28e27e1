package pki

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"muster/pki/pemfile"
)

// ErrOutdated is wrapped when the hosts have certificates from a later state of the directory.
var ErrOutdated = errors.New("is outdated")

// Installed is the certificates of one machine, in PEM by file name: ca.crt, server.crt, ...
type Installed struct {
	Host  string
	Files map[string][]byte
	// Abandoned is the result of AbandonedCAs for the cluster. These CAs do not make the directory outdated.
	Abandoned []byte
}

// Current returns an error that wraps ErrOutdated if another copy of the directory has changed the
// machine since this copy was made. A machine that is behind the directory is no error. It reads
// no key and changes nothing.
func (s *Store) Current(spec Spec, on Installed) error {
	d := s.look()
	if err := d.currentCA(spec, on); err != nil {
		return err
	}
	for _, want := range spec.leaves() {
		if want.host != "" && want.host != on.Host {
			continue
		}
		ours, _ := d.read(want.certPath()) // a missing one is issued again
		if theirs := on.Files[filepath.Base(want.certPath())]; renews(spec, theirs, ours, s.now()) {
			return d.outdated(fmt.Sprintf("%s has a newer certificate than %s", on.Host, want.certPath()), "run muster certs recover")
		}
	}
	return nil
}

func (d directory) outdated(evidence, otherwise string) error {
	return &Error{fmt.Errorf("%s %w: %s", d.root, ErrOutdated, evidence),
		"get the current directory, for example with git pull; if it is lost, " + otherwise}
}

// currentCA compares the phase of a rotation that a machine has reached with that of the directory.
func (d directory) currentCA(spec Spec, on Installed) error {
	theirs, _ := parseCAs(on.Files[caCert])
	ours := d.cas(caCert)
	if len(theirs) == 0 || len(ours) == 0 { // other checks report a missing or damaged file
		return nil
	}
	const again = "run muster certs recover and then muster certs rotate-ca"
	next, retired := d.cas(nextCert), d.cas(retiredCert)
	known := slices.Concat(d.knownCAs(), pemfile.Certificates(on.Abandoned))
	for _, ca := range theirs {
		switch age := ca.NotBefore.Compare(ours[0].NotBefore); {
		case among(known, ca):
		case !spec.External && ca != theirs[0] && ca.Subject.CommonName != caCommonName: // added and removed by hand
		case spec.External && age > 0:
			return d.outdated(on.Host+" trusts a newer CA that is not in ca.crt", fmt.Sprintf("add that CA to ca.crt, or to %s if you have removed it on purpose", d.path(archiveDir+"/ca-removed.crt")))
		case !spec.External && age >= 0:
			return d.outdated(on.Host+" trusts a newer CA that is not in ca.crt", again)
		}
	}
	switch {
	case among(next, theirs[0]) && !among(next, ours[0]):
		return d.outdated("the CA rotation has gone further, and "+on.Host+" uses the new CA already", again)
	case len(retired) > 0 && among(ours[1:], retired[0]) && among(theirs, ours[0]) && !among(theirs, retired[0]):
		return d.outdated("the CA rotation has gone further, and "+on.Host+" no longer trusts the old CA", again)
	}
	return nil
}

// knownCAs returns those that the directory has or has had.
func (d directory) knownCAs() []*x509.Certificate {
	former, _ := parseCAs(FormerCAs(d.root))
	return slices.Concat(d.cas(caCert), d.cas(retiredCert), former, d.cas(partlyTrustedCAs))
}

// cas returns the certificates in a file; none if it cannot be read.
func (d directory) cas(name string) []*x509.Certificate {
	text, _ := d.read(name)
	certs, _ := parseCAs(text)
	return certs
}

// among compares keys: the certificate of a CA can be issued again.
func among(all []*x509.Certificate, ca *x509.Certificate) bool {
	return slices.ContainsFunc(all, func(c *x509.Certificate) bool { return samePublicKey(c.PublicKey, ca.PublicKey) })
}

// kubeadmSerialBits is the length of the serial numbers of kubeadm. Those of muster have 159 bits.
const kubeadmSerialBits = 64

// renews reports whether a certificate was issued in place of ours, by another copy of the
// directory. One that has expired is never installed again, and must not prevent its renewal.
func renews(spec Spec, theirs, ours []byte, now time.Time) bool {
	installed, kept := pemfile.Leaf(theirs), pemfile.Leaf(ours)
	if installed == nil || kept == nil || now.After(kept.NotAfter) {
		return false
	}
	sameCA := bytes.Equal(installed.RawIssuer, kept.RawIssuer) && bytes.Equal(installed.AuthorityKeyId, kept.AuthorityKeyId)
	likeOurs := installed.SerialNumber.BitLen() > kubeadmSerialBits && AlgorithmOf(installed) == cmp.Or(spec.Algorithm, AlgorithmOf(kept))
	return sameCA && installed.NotBefore.After(kept.NotBefore) && (likeOurs || !spec.RenewedOnHosts)
}
