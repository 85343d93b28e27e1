// Package kubekeys keeps the files without which Kubernetes cannot use its data, and checks a snapshot
// against them. No error or text of this package has a part of such a file, except the name of a key.
package kubekeys

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"muster/pki/pemfile"
)

// The files of a Set. All but the last have kubeadm's names.
const (
	CACert           = "ca.crt"
	CAKey            = "ca.key"
	FrontProxyCert   = "front-proxy-ca.crt"
	FrontProxyKey    = "front-proxy-ca.key"
	AccountKey       = "sa.key"
	AccountPublicKey = "sa.pub"
	Encryption       = "encryption.yaml"
)

// authorities are the certificates of the CAs, each with its key.
var authorities = [][2]string{{CACert, CAKey}, {FrontProxyCert, FrontProxyKey}}

// Set is the files of one kube-apiserver, by name. It lacks those that the kube-apiserver does not use.
type Set map[string][]byte

// Add appends to a file. It refuses content that is not of the kind of that file.
func (s Set) Add(name string, content []byte) error {
	if name == Encryption {
		if _, err := parseConfiguration(content); err != nil {
			return err
		}
	} else if len(pemfile.PublicKeys(content)) == 0 {
		return errors.New("it has no key or certificate in PEM format")
	}
	if have := s[name]; len(have) > 0 && !bytes.HasSuffix(have, []byte("\n")) {
		s[name] = append(have, '\n')
	}
	s[name] = append(s[name], content...)
	return nil
}

// Offer takes a private key for each CA that it belongs to, and that has none yet.
func (s Set) Offer(key []byte) {
	if bytes.Contains(key, []byte("PRIVATE KEY-----")) {
		s.take(key)
	}
}

// take is Offer for a private key, or for its fingerprint.
func (s Set) take(key []byte) {
	for _, ca := range authorities {
		if s[ca[1]] == nil && shareKey(s[ca[0]], key) {
			s[ca[1]] = key
		}
	}
}

func (s Set) fingerprints() Set {
	all := Set{}
	for name, content := range s {
		all[name] = pemfile.Fingerprint(content)
	}
	return all
}

// Names returns those of the files, sorted.
func (s Set) Names() []string { return slices.Sorted(maps.Keys(s)) }

// Keyless returns the certificates of the CAs whose keys are missing.
func (s Set) Keyless() (names []string) {
	for _, ca := range authorities {
		if s[ca[0]] != nil && s[ca[1]] == nil {
			names = append(names, ca[0])
		}
	}
	return names
}

// completed adds the CA keys that others have. It is common to keep them on one machine, or on none.
func (s Set) completed(others []Set) Set {
	s = maps.Clone(s)
	for _, other := range others {
		s.take(other[CAKey])
		s.take(other[FrontProxyKey])
	}
	return s
}

func (s Set) equal(other Set) bool { return maps.EqualFunc(s, other, bytes.Equal) }

func (s Set) differences(other Set) []string {
	names := append(s.Names(), other.Names()...)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return bytes.Equal(s[name], other[name]) })
}

// replaced returns the files that trust none of the keys that they trusted before. A rotation
// trusts the old and the new key for some time, and a new installation does not.
func (s Set) replaced(before Set) (names []string) {
	for _, name := range []string{CACert, AccountPublicKey} {
		if s[name] != nil && before[name] != nil && !shareKey(s[name], before[name]) {
			names = append(names, name)
		}
	}
	return names
}

func shareKey(a, b []byte) bool {
	theirs := pemfile.PublicKeys(b)
	return slices.ContainsFunc(pemfile.PublicKeys(a), func(key string) bool { return slices.Contains(theirs, key) })
}
