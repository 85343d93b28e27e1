package pki

import (
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"strconv"
	"strings"

	"github.com/cloudflare/cfssl/csr"

	"muster/pki/pemfile"
)

// Algorithm is the kind and the size of a key. AlgorithmOf also returns others than the constants, such as ed25519.
type Algorithm string

// The algorithms that kubeadm creates, too. ML-DSA needs TLS 1.3, and programs that were built with Go 1.27.
const (
	ECDSAP256 Algorithm = "ecdsa-p256"
	ECDSAP384 Algorithm = "ecdsa-p384"
	RSA2048   Algorithm = "rsa-2048"
	RSA3072   Algorithm = "rsa-3072"
	RSA4096   Algorithm = "rsa-4096"
	MLDSA44   Algorithm = "ml-dsa-44"
	MLDSA65   Algorithm = "ml-dsa-65"
	MLDSA87   Algorithm = "ml-dsa-87"
)

// AlgorithmOf returns that of the key in a certificate; empty for nil.
func AlgorithmOf(cert *x509.Certificate) Algorithm {
	if cert == nil {
		return ""
	}
	name := cert.PublicKeyAlgorithm.String()
	switch key := cert.PublicKey.(type) {
	case *ecdsa.PublicKey:
		name = fmt.Sprintf("ecdsa-p%d", key.Params().BitSize)
	case *rsa.PublicKey:
		name = fmt.Sprintf("rsa-%d", key.N.BitLen())
	case *mldsa.PublicKey:
		name = key.Parameters().String()
	}
	return Algorithm(strings.ToLower(name))
}

// request returns nil for a key that cfssl does not create.
func (a Algorithm) request() *csr.KeyRequest {
	const leastRSA, mostRSA = 2048, 8192
	family := strings.TrimRight(string(a), "0123456789")
	size, _ := strconv.Atoi(string(a[len(family):])) // 0 is no size of any family
	switch {
	case family == "rsa-" && size >= leastRSA && size <= mostRSA:
		return &csr.KeyRequest{A: "rsa", S: size}
	case a == ECDSAP256, a == ECDSAP384, a == "ecdsa-p521":
		return &csr.KeyRequest{A: "ecdsa", S: size}
	case a == MLDSA44, a == MLDSA65, a == MLDSA87, a == "ed25519":
		return &csr.KeyRequest{A: strings.ReplaceAll(string(a), "-", "")}
	}
	return nil
}

// generate creates a key, and a request for it, both in PEM.
func (a Algorithm) generate(subject csr.CertificateRequest) (request, key []byte, err error) {
	quietly()
	if subject.KeyRequest = a.request(); subject.KeyRequest == nil {
		return nil, nil, fmt.Errorf("unknown key algorithm %q", a)
	}
	if request, key, err = csr.ParseRequest(&subject); a == "ed25519" {
		key = pkcs8(key) // OpenSSL does not know the PEM label of cfssl
	}
	return request, key, err
}

// newKey returns a new private key in PEM.
func newKey(a Algorithm) ([]byte, error) {
	_, key, err := a.generate(csr.CertificateRequest{})
	return key, err
}

// firstUsable returns the first algorithm for which muster creates keys. An RSA key of another size stays RSA,
// because the cipher suites may need that.
func firstUsable(all ...Algorithm) Algorithm {
	for _, a := range all {
		if a.request() != nil {
			return a
		}
		if strings.HasPrefix(string(a), "rsa-") {
			return RSA2048
		}
	}
	return ECDSAP256
}

// caAlgorithm returns that of a CA which replaces the first one of a bundle, or is the first one of a directory.
func (s Spec) caAlgorithm(bundle []byte) Algorithm {
	return firstUsable(s.Algorithm, AlgorithmOf(pemfile.Leaf(bundle)), s.AdoptedCA, s.AdoptedLeaf)
}

// leafAlgorithm returns that of a new key for a leaf. certOf returns what exists of a leaf, and bundle has the CAs.
func (s Spec) leafAlgorithm(want leaf, certOf func(leaf) []byte, bundle []byte) Algorithm {
	var present Algorithm
	for _, l := range append([]leaf{want}, s.leaves()...) {
		if present = AlgorithmOf(pemfile.Leaf(certOf(l))); present != "" {
			break
		}
	}
	return firstUsable(s.Algorithm, present, s.AdoptedLeaf, AlgorithmOf(pemfile.Leaf(bundle)))
}

func (d directory) leafAlgorithm(spec Spec, want leaf) Algorithm {
	bundle, _ := d.read(caCert) // a file that cannot be read is no model
	return spec.leafAlgorithm(want, func(l leaf) []byte {
		cert, _ := d.read(l.certPath())
		return cert
	}, bundle)
}

// Algorithms returns those that a new CA and a new server certificate of a host would get.
func (s *Store) Algorithms(spec Spec, host string) (ca, server Algorithm) {
	want := leaf{path: healthcheckClient}
	for _, l := range spec.leaves() {
		if l.role == Server && l.host == host {
			want = l
		}
	}
	return spec.caAlgorithm(s.Trusted()), s.look().leafAlgorithm(spec, want)
}
