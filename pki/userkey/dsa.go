package userkey

import (
	"crypto/dsa" //nolint:staticcheck // earlier releases log in with such keys
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
)

// x/crypto no longer reads keys of this type.
const dsaType = "DSA PRIVATE KEY"

func parseDSA(der []byte) (any, error) {
	var n struct{ Version, P, Q, G, Y, X *big.Int }
	if rest, err := asn1.Unmarshal(der, &n); err != nil || len(rest) > 0 {
		return nil, errDamaged
	}
	key := &dsa.PrivateKey{X: n.X}
	key.P, key.Q, key.G, key.Y = n.P, n.Q, n.G, n.Y
	return key, nil
}

func decryptDSA(block *pem.Block, passphrase []byte) (any, error) {
	der, err := x509.DecryptPEMBlock(block, passphrase) //nolint:staticcheck // ssh-keygen wrote this format
	if err != nil {
		return nil, err
	}
	key, err := parseDSA(der)
	if err != nil {
		return nil, x509.IncorrectPasswordError // the padding can be valid by chance
	}
	return key, nil
}
