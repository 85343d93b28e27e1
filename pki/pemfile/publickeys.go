package pemfile

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
)

// Fingerprint returns a text without any secret that can stand in for a file in comparisons. It has the same
// PublicKeys, and two fingerprints are equal only if the files are.
func Fingerprint(file []byte) (text []byte) {
	for _, key := range PublicKeys(file) {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte(key)})...)
	}
	sum := sha256.Sum256(file)
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "SHA256", Bytes: sum[:]})...)
}

// PublicKeys returns those of the certificates and keys in a file, in DER format.
func PublicKeys(text []byte) (keys []string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if key, err := parseKey(block); err == nil {
			if private, ok := key.(crypto.Signer); ok {
				key = private.Public()
			}
			if der, err := x509.MarshalPKIXPublicKey(key); err == nil {
				keys = append(keys, string(der))
			}
		}
	}
	return keys
}

func parseKey(block *pem.Block) (any, error) {
	switch block.Type {
	case "CERTIFICATE":
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return cert.PublicKey, nil
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(block.Bytes)
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}
