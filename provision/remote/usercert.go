package remote

import (
	"fmt"
	"slices"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
)

// userCertificate is an SSH certificate of the operator, with its file.
type userCertificate struct {
	*ssh.Certificate
	path string
}

// readCertificate returns nil if the file has no user certificate.
func readCertificate(path string) *userCertificate {
	cert, _ := readPublic(path).(*ssh.Certificate)
	if cert == nil || cert.CertType != ssh.UserCert {
		return nil
	}
	return &userCertificate{Certificate: cert, path: path}
}

// certificates returns those that an identity file adds to the offers of a hop.
func (id *identity) certificates(h hop) []*userCertificate {
	var certs []*userCertificate
	if id.certAsPublic != nil {
		certs = append(certs, id.certAsPublic)
	}
	if id.certBeside != nil && len(h.certificateFiles) == 0 { // ssh uses one kind or the other
		certs = append(certs, id.certBeside)
	}
	return certs
}

// hasPublic is true if key is the known public half of the identity.
func (id *identity) hasPublic(key ssh.PublicKey) bool {
	return id.public != nil && sameKey(id.public, key)
}

// canSign is true if the file has the private half of key. If the public half is not
// known, a certificate that is named after the file tells it.
func (id *identity) canSign(key ssh.PublicKey) bool {
	isOfKey := func(c *userCertificate) bool { return c != nil && sameKey(c.Key, key) }
	return id.unlock != nil && (id.hasPublic(key) || id.public == nil && (isOfKey(id.certAsPublic) || isOfKey(id.certBeside)))
}

// certified returns a certificate with its private key. With IdentitiesOnly, a key of
// the agent signs only if it is that of an identity file.
func (k *keyring) certified(h hop, cert *userCertificate, identities []*identity, held []ssh.Signer) (ssh.Signer, error) {
	var inAgent ssh.Signer
	for _, signer := range held {
		switch {
		case sameKey(signer.PublicKey(), cert.Certificate):
			return signer, nil
		case sameKey(signer.PublicKey(), cert.Key):
			inAgent = signer
		}
	}
	configured := slices.ContainsFunc(identities, func(id *identity) bool { return id.hasPublic(cert.Key) })
	if inAgent != nil && (configured || !h.identitiesOnly) {
		return ssh.NewCertSigner(cert.Certificate, inAgent)
	}
	for _, id := range identities {
		if id.canSign(cert.Key) {
			return ssh.NewCertSigner(cert.Certificate, &fileKey{public: cert.Key, identity: id, ring: k})
		}
	}
	if inAgent != nil {
		return nil, hint.Add(fmt.Errorf("the key of certificate %s is in the agent, but IdentitiesOnly excludes it", cert.path),
			"add its public key as IdentityFile to the SSH configuration, or set IdentitiesOnly no")
	}
	return nil, hint.Add(fmt.Errorf("the private key of certificate %s was not found", cert.path), "load the key with ssh-add")
}
