package pki

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"muster/pki/pemfile"
)

// NameCAs names the certificates of a bundle in PEM that are in none of the other bundles. A name
// has the fingerprint, because anybody can give a CA any subject.
func NameCAs(bundle []byte, except ...[]byte) []string {
	var names, known []string
	for _, other := range except {
		known = append(known, NameCAs(other)...)
	}
	for _, ca := range pemfile.Certificates(bundle) {
		if name := fmt.Sprintf("%q (SHA-256 %x)", ca.Subject, sha256.Sum256(ca.Raw)); !slices.Contains(known, name) {
			names, known = append(names, name), append(known, name)
		}
	}
	return names
}

// Trusted returns the content of ca.crt; nothing if it cannot be read.
func (s *Store) Trusted() []byte {
	bundle, _ := s.look().read(caCert)
	return bundle
}
