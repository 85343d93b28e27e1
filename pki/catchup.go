package pki

import (
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"muster/pki/pemfile"
)

// catchUp changes the CAs of a directory that has missed a part of a rotation, because the copy that made it is lost.
// No CA that the hosts need leaves ca.crt, and none that they have dropped returns to them. used is the result of inUse.
func (d directory) catchUp(spec Spec, found Found, used []byte, now time.Time) error {
	if err := d.followRotation(found, used); err != nil {
		return err
	}
	if isCurrent := d.currentCA(spec, found.installed()) == nil; isCurrent {
		return nil
	}
	trusted := except(pemfile.Certificates(found.CA), pemfile.Certificates(found.Abandoned))
	signer := d.cas(caCert)[0]
	hasKey, err := d.exists(caKey)
	if err != nil {
		return err
	}
	inUse := pemfile.Certificates(used)
	stillSigns := len(except(inUse, d.cas(caCert))) == 0
	canSign := hasKey && now.Before(signer.NotAfter)
	switch {
	case !found.SameCluster && !among(inUse, signer): // another cluster may trust this CA for its clients
		return nil // the caller refuses
	case among(trusted, signer) && (canSign || stillSigns):
		err = d.trustAlso(trusted)
	default:
		err = d.replaceCAs(append(inUse, except(trusted, inUse)...))
	}
	if err != nil {
		return err
	}
	return d.notePartlyTrusted(found)
}

func (f Found) installed() Installed {
	return Installed{Host: "a host", Files: map[string][]byte{caCert: slices.Concat(f.CA, f.PartlyTrusted)}, Abandoned: f.Abandoned}
}

// followRotation takes the directory's own rotation to the phase of the hosts. The key of its new CA is not lost.
func (d directory) followRotation(found Found, used []byte) error {
	begun, err := d.rotation()
	if err != nil || begun.Phase == Settled {
		return nil //nolint:nilerr // the caller refuses a ca.crt that cannot be read
	}
	trusted := pemfile.Certificates(found.CA)
	signs := holds(trusted[:1], begun.NewCA) || holds(pemfile.Certificates(used), begun.NewCA)
	if !signs {
		return nil
	}
	if err := d.switchCA(); err != nil || holds(trusted, begun.OldCA) {
		return err
	}
	return d.dropOldCA()
}

// trustAlso keeps the CA that signs. The hosts still trust it, so its certificates work beside those of the lost CA.
func (d directory) trustAlso(trusted []*x509.Certificate) error {
	bundle, err := d.read(caCert)
	if err != nil {
		return err
	}
	return d.write(caCert, slices.Concat(withNewline(bundle), encodeCAs(except(trusted, d.knownCAs()))), publicMode)
}

// replaceCAs leaves the directory without a CA key. The former key is archived, because a mistake must not destroy it.
// ca.crt comes last, so that a run that was killed is repeated.
func (d directory) replaceCAs(cas []*x509.Certificate) error {
	if err := d.archiveUnused(encodeCAs(d.inUse()), nil); err != nil {
		return err
	}
	if err := d.rename(caKey, strings.TrimSuffix(archiveName(d.cas(caCert)[0]), ".crt")+".key"); err != nil {
		return err
	}
	for _, name := range rotationFiles() {
		if err := d.remove(name); err != nil {
			return err
		}
	}
	return d.write(caCert, encodeCAs(cas), publicMode)
}

// isReissued reports whether the certificate of a host is from the CA that signs, and ours is from an earlier one.
func (d directory) isReissued(theirs, ours []byte) bool {
	cas := d.cas(caCert)
	return len(cas) > 0 && pemfile.Leaf(ours) != nil && isSignedBy(theirs, cas[0]) && !isSignedBy(ours, cas[0])
}

func except(all, others []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(all), func(ca *x509.Certificate) bool { return among(others, ca) })
}
