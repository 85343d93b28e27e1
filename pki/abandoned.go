package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"

	"muster/pki/pemfile"
)

// pendingMark precedes the new CA in ca.crt until that signs. It goes to the hosts with the file, and there tells
// this CA from one that a person has added for clients. Readers of PEM skip it (RFC 7468, section 2).
const pendingMark = "# The new CA of muster certs rotate-ca. It signs nothing yet.\n"

// AbandonedCAs returns, in PEM, the new CAs of rotations that other copies of the directory have begun, and that
// have not gone beyond the phase Trusting. It needs every member: one of them gets the first certificate.
func (s *Store) AbandonedCAs(machines []Installed) []byte {
	known := s.look().knownCAs()
	if len(known) == 0 {
		return nil
	}
	var abandoned []*x509.Certificate
	for _, on := range machines {
		for _, ca := range on.pendingCAs() {
			isUsed := slices.ContainsFunc(machines, func(on Installed) bool { return on.uses(ca) })
			if !isUsed && !among(known, ca) && !among(abandoned, ca) {
				abandoned = append(abandoned, ca)
			}
		}
	}
	return encodeCAs(abandoned)
}

func (on Installed) pendingCAs() (pending []*x509.Certificate) {
	for _, after := range bytes.Split(withUnixLines(on.Files[caCert]), []byte(pendingMark))[1:] {
		if ca := pemfile.Leaf(after); ca != nil {
			pending = append(pending, ca)
		}
	}
	return pending
}

// uses reports whether a machine has a certificate of a CA, or trusts the CA as one that signs.
func (on Installed) uses(ca *x509.Certificate) bool {
	for name, text := range on.Files {
		if name != caCert && isSignedBy(text, ca) {
			return true
		}
	}
	return among(pemfile.Certificates(on.Files[caCert]), ca) && !among(on.pendingCAs(), ca)
}

func isSignedBy(text []byte, ca *x509.Certificate) bool {
	cert := pemfile.Leaf(text)
	return cert != nil && cert.CheckSignatureFrom(ca) == nil
}

func encodeCAs(cas []*x509.Certificate) (bundle []byte) {
	for _, ca := range cas {
		bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})...)
	}
	return bundle
}
