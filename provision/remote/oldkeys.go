package remote

import (
	"crypto/dsa" //nolint:staticcheck // earlier releases log in with such keys
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"io"
	"math/big"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// This file keeps two logins of earlier releases that x/crypto has dropped: with a DSA key,
// and to a host whose certificate has no names.

const dsaAlgorithm = "ssh-dss"

// dsaSigner signs as in RFC 4253, section 6.6.
type dsaSigner struct{ key *dsa.PrivateKey }

func newDSASigner(key *dsa.PrivateKey) (ssh.Signer, error) {
	if key.P.BitLen() != 1024 || key.Q.BitLen() != 8*sha1.Size {
		return nil, errors.New("SSH has DSA keys of 1024 bits only")
	}
	return dsaSigner{key}, nil
}

// PublicKey returns an agent.Key, which holds the encoding of any type of key.
func (d dsaSigner) PublicKey() ssh.PublicKey {
	return &agent.Key{Format: dsaAlgorithm, Blob: ssh.Marshal(struct {
		Algorithm  string
		P, Q, G, Y *big.Int
	}{dsaAlgorithm, d.key.P, d.key.Q, d.key.G, d.key.Y})}
}

func (d dsaSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	sum := sha1.Sum(data)
	r, s, err := dsa.Sign(random, d.key, sum[:])
	if err != nil {
		return nil, err
	}
	blob := make([]byte, 2*sha1.Size)
	r.FillBytes(blob[:sha1.Size])
	s.FillBytes(blob[sha1.Size:])
	return &ssh.Signature{Format: dsaAlgorithm, Blob: blob}, nil
}

// publicDSA returns the DSA key in the text of a .pub file, or nil.
func publicDSA(text string) ssh.PublicKey {
	fields := strings.Fields(text)
	if len(fields) < 2 || fields[0] != dsaAlgorithm {
		return nil
	}
	blob, err := base64.StdEncoding.DecodeString(fields[1])
	if err != nil {
		return nil
	}
	return &agent.Key{Format: dsaAlgorithm, Blob: blob}
}

// checkNameless checks a certificate that is valid for all hosts.
func checkNameless(cert *ssh.Certificate) error {
	if len(cert.CriticalOptions) > 0 {
		return errors.New("the certificate has a critical option")
	}
	if now := uint64(time.Now().Unix()); now < cert.ValidAfter || now >= cert.ValidBefore {
		return errors.New("the certificate is not valid now")
	}
	// The signature, with four bytes for its length, ends the certificate and covers all the rest.
	whole := cert.Marshal()
	return cert.SignatureKey.Verify(whole[:len(whole)-4-len(ssh.Marshal(cert.Signature))], cert.Signature)
}
