package pki

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
)

// NameCAs names the certificates of a bundle in PEM that are in none of the other bundles. A name
// has the fingerprint, because anybody can give a CA any subject.
func NameCAs(bundle []byte, except ...[]byte) []string {
	var names, known []string
	for _, other := range except {
		known = append(known, NameCAs(other)...)
	}
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil { // a server skips it, too
			continue
		}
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
