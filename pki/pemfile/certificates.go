package pemfile

import (
	"crypto/x509"
	"encoding/pem"
)

// Certificates returns the certificates in a PEM text. It skips all other parts, as a server does.
func Certificates(text []byte) (found []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			found = append(found, cert)
		}
	}
	return found
}

// First returns the certificate that a PEM text begins with, or nil, and the text after it.
func First(text []byte) (cert *x509.Certificate, rest []byte) {
	block, rest := pem.Decode(text)
	if block != nil {
		cert, _ = x509.ParseCertificate(block.Bytes) // nil then
	}
	return cert, rest
}

// Leaf is First without the rest.
func Leaf(text []byte) *x509.Certificate {
	cert, _ := First(text)
	return cert
}
