package remote

import (
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// This file has what x/crypto lacks: the public half of a DSA key, and a host certificate without names.

const dsaAlgorithm = "ssh-dss"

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
