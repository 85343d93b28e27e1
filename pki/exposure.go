package pki

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"

	"muster/pki/pemfile"
)

// formerRecipient is a removed person, whose copy of the directory works while one of the CAs of
// that time is trusted.
type formerRecipient struct {
	Name string   `json:"name"`
	Key  string   `json:"key"`
	CAs  []string `json:"cas"` // by keyID
}

func keyID(ca *x509.Certificate) string {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:16])
}

func (f formerRecipient) knows(ca *x509.Certificate) bool { return slices.Contains(f.CAs, keyID(ca)) }

// inUse returns the CAs that hosts may trust, now or after the next step of a replacement.
func (d directory) inUse() []*x509.Certificate {
	return slices.Concat(d.cas(caCert), d.cas(nextCert), d.cas(retiredCert))
}

// former returns the removed recipients whose copies still work, with some that are removed now.
// Every key file lists them, so that the loss of one file hides nobody.
func (d directory) former(removed recipients) []formerRecipient {
	var all []formerRecipient
	cas := d.inUse()
	add := func(f formerRecipient) {
		same := func(o formerRecipient) bool { return o.Key == f.Key && slices.Equal(o.CAs, f.CAs) }
		if slices.ContainsFunc(cas, f.knows) && !slices.ContainsFunc(all, same) {
			all = append(all, f)
		}
	}
	for _, r := range removed {
		f := formerRecipient{Name: r.name, Key: r.Key}
		for _, ca := range cas {
			f.CAs = append(f.CAs, keyID(ca))
		}
		add(f)
	}
	for _, key := range d.sealedKeys() {
		for _, f := range d.header(key).Former {
			add(f)
		}
	}
	return all
}

// formerReaders returns the removed recipients who could decrypt a version of the keys of Kubernetes. They stay in
// its label after the CA is rotated, because that changes none of those keys.
func (d directory) formerReaders(name string, removed recipients, former []formerRecipient) []formerRecipient {
	all := d.header(name).Former
	for _, f := range former {
		known := slices.ContainsFunc(all, func(o formerRecipient) bool { return o.Key == f.Key })
		if !known && removed.has(Recipient{Key: f.Key}) {
			all = append(all, f)
		}
	}
	return all
}

// Exposure is who has working keys without being a recipient of the spec.
type Exposure struct {
	// Readers can still decrypt the directory, until Share has run.
	Readers []string
	// Former have keys in earlier copies of the directory, until the CA is replaced.
	Former []string
	// Phase is that of a replacement of the CA.
	Phase Phase
	// NewCAKnown says that this replacement began too early to lock out all of Former.
	NewCAKnown bool
	// Kubernetes has, by the name of a version in KubernetesKeys, the removed recipients who could decrypt it.
	Kubernetes map[string][]string `json:",omitempty"`
	// Unencrypted says that the CA key is encrypted, and some of those versions are not.
	Unencrypted bool `json:",omitzero"`
}

// Exposure changes nothing. It passes over files that cannot be read, which Inspect reports.
func (s *Store) Exposure(spec Spec) Exposure {
	d := s.look()
	rotation, _ := d.rotation()
	listed, _ := d.recipients()
	wanted, _ := parseRecipients(spec.Recipients)
	e := Exposure{Phase: rotation.Phase, Kubernetes: d.exposedVersions(wanted), Unencrypted: len(d.unencryptedVersions()) > 0}
	for _, key := range d.sealedKeys() {
		for _, r := range d.header(key).readers(listed, wanted).without(wanted) {
			e.Readers = append(e.Readers, r.name)
		}
	}
	next := pemfile.Leaf(rotation.NewCA)
	for _, f := range d.former(nil) {
		if !wanted.has(Recipient{Key: f.Key}) {
			e.Former = append(e.Former, printable(f.Name))
			e.NewCAKnown = e.NewCAKnown || next != nil && f.knows(next)
		}
	}
	slices.Sort(e.Readers)
	slices.Sort(e.Former)
	e.Readers, e.Former = slices.Compact(e.Readers), slices.Compact(e.Former)
	return e
}

func (d directory) exposedVersions(wanted recipients) (readers map[string][]string) {
	for _, name := range d.allVersions() {
		for _, f := range d.header(name).Former {
			if wanted.has(Recipient{Key: f.Key}) {
				continue
			}
			if readers == nil {
				readers = map[string][]string{}
			}
			readers[name] = append(readers[name], printable(f.Name))
		}
	}
	return readers
}
