package remote

import (
	"crypto/dsa" //nolint:staticcheck // earlier releases log in with such keys
	"crypto/rand"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"testing"

	"golang.org/x/crypto/ssh"
)

// x/crypto has no DSA from 0.59 on.
func TestLoginWithDSA(t *testing.T) {
	var key dsa.PrivateKey
	if err := dsa.GenerateParameters(&key.Parameters, rand.Reader, dsa.L1024N160); err != nil {
		t.Fatal(err)
	}
	if err := dsa.GenerateKey(&key, rand.Reader); err != nil {
		t.Fatal(err)
	}
	der, err := asn1.Marshal([]*big.Int{new(big.Int), key.P, key.Q, key.G, key.Y, key.X})
	if err != nil {
		t.Fatal(err)
	}
	w := newWorkstation(t)
	if w.key, err = ssh.NewSignerFromKey(&key); err != nil {
		t.Fatal(err)
	}
	w.write("old", string(pem.EncodeToMemory(&pem.Block{Type: "DSA PRIVATE KEY", Bytes: der})))
	w.write("config", "IdentityFile ~/.ssh/old\n")
	_, target := pinned(t, w)
	dialed(t, w, target)
}
