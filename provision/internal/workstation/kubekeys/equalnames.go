package kubekeys

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Kubernetes tries the keys of one name in their order, and takes the first result without an error. aescbc
// checks only the padding, which a wrong key gets right for one value in 256. Such a value fails every list.

// namesakes are different aescbc keys with one name in one entry, in their order.
type namesakes struct {
	name    string // as in Need
	secrets []string
}

func namesakesIn(config []byte) (all []namesakes) {
	c, _ := parseConfiguration(config) // an invalid one has no keys
	for _, e := range c.Entries {
		secrets := map[string][]string{}
		for _, p := range e.readers() {
			if s := p["aescbc"]; s != nil {
				secrets[s.Keys[0].Name] = append(secrets[s.Keys[0].Name], s.Keys[0].Secret)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(secrets)) {
			if len(slices.Compact(slices.Clone(secrets[name]))) > 1 {
				all = append(all, namesakes{"aescbc:v1:" + name, secrets[name]})
			}
		}
	}
	return all
}

// shadowed returns the position, from 1, of the key of a value if Kubernetes takes an earlier one; otherwise 0.
func (n namesakes) shadowed(value []byte) int {
	sealed, ok := bytes.CutPrefix(value, []byte(magic+n.name+":"))
	if !ok {
		return 0
	}
	taken := false
	for i, secret := range n.secrets {
		switch {
		case !hasPadding(secret, sealed):
		case !openerOf("aescbc", secret)(nil, sealed):
			taken = true
		case taken:
			return i + 1
		default:
			return 0
		}
	}
	return 0
}

func hasPadding(encoded string, sealed []byte) bool {
	secret, _ := base64.StdEncoding.DecodeString(encoded) // a damaged key opens nothing
	block, err := aes.NewCipher(secret)
	if err != nil || len(sealed) < 2*aes.BlockSize || len(sealed)%aes.BlockSize != 0 {
		return false
	}
	end, last := sealed[len(sealed)-2*aes.BlockSize:], make([]byte, aes.BlockSize)
	cipher.NewCBCDecrypter(block, end[:aes.BlockSize]).CryptBlocks(last, end[aes.BlockSize:])
	size := last[aes.BlockSize-1]
	return size > 0 && bytes.HasSuffix(last, bytes.Repeat([]byte{size}, int(size)))
}

// EqualNames returns a warning if the order of the keys decides what a configuration reads; otherwise "".
func EqualNames(config []byte) string {
	all := namesakesIn(config)
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has %d keys with the same name %s, and Kubernetes reads reliably only with the first; before you restore an earlier backup, "+
		"let muster backup verify say which key must come first", Encryption, len(all[0].secrets), strconv.QuoteToASCII(all[0].name))
}

// Reorder returns the advice to reorder encryption keys that have the same name; "" if no key is shadowed.
func Reorder(needs []Need, config string) string {
	at := slices.IndexFunc(needs, func(n Need) bool { return n.Shadowed > 0 })
	if at < 0 {
		return ""
	}
	return fmt.Sprintf("in %s, swap the secrets of keys 1 and %d of the name %s, and restart the kube-apiservers with it when you restore",
		config, needs[at].Shadowed, strconv.QuoteToASCII(needs[at].Name))
}
