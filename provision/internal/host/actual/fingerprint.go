package actual

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"strings"
)

// Fingerprints returns the SHA-256 of each certificate in a PEM bundle, as Record.CA has it.
// There must be at least one certificate.
func Fingerprints(bundle []byte) ([]string, error) {
	var sums []string
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		sum := sha256.Sum256(block.Bytes)
		sums = append(sums, hex.EncodeToString(sum[:]))
	}
	if len(sums) == 0 {
		return nil, errors.New("the CA certificate is not PEM")
	}
	return sums, nil
}

// Architecture returns the host's architecture by Go's name; empty when there are no programs
// for it.
func (f Facts) Architecture() string {
	return map[string]string{"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}[strings.TrimSpace(f.Machine)]
}
