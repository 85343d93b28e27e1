package kubekeys

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/nacl/secretbox"

	"muster/pki"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// magic begins an encrypted value. PROVIDER:VERSION:NAME: follows it.
const magic = "k8s:enc:"

// Need is a key or a KMS provider that values of a snapshot need. Its JSON form is stable.
type Need struct {
	// Name is the prefix of the values, such as aescbc:v1:key1 or kms:v2:vault.
	Name   string `json:"name"`
	Values int    `json:"values"`
	// SameName reports that another key with this name was found.
	SameName bool `json:"sameName,omitempty"`
	// Shadowed is the position, from 1, of the key among those with its name, if it is there but
	// Kubernetes decrypts the values with an earlier one.
	Shadowed int `json:"shadowed,omitempty"`
}

func (n Need) String() string {
	what, values := "the encryption key", fmt.Sprintf("%d values", n.Values)
	if strings.HasPrefix(n.Name, kms+":") {
		what = "the KMS provider"
	}
	if n.Values == 1 {
		values = "1 value"
	}
	if n.Shadowed > 0 {
		return fmt.Sprintf("%s %s in the first place (an earlier key with the same name garbles %s)", what, strconv.QuoteToASCII(n.Name), values)
	}
	if n.SameName {
		values += "; another key has the same name"
	}
	return fmt.Sprintf("%s %s (%s)", what, strconv.QuoteToASCII(n.Name), values)
}

// List joins needs for a sentence.
func List(needs []Need) string {
	var texts []string
	for _, n := range needs {
		texts = append(texts, n.String())
	}
	return strings.Join(texts, ", ")
}

// opener reports whether a key decrypts a value.
type opener func(etcdKey, sealed []byte) bool

// Missing returns what an EncryptionConfiguration lacks to read the newest state of a snapshot. A nil
// configuration lacks everything. Each value is decrypted, because most keys are named key1. A KMS is not asked.
func Missing(ctx context.Context, file string, config []byte) ([]Need, error) {
	openers, err := openersOf(config)
	if err != nil {
		return nil, err
	}
	conflicts := namesakesIn(config)
	closed := map[string]Need{} // by key
	err = snapshot.Records(ctx, file, func(r snapshot.Record) error {
		delete(closed, string(r.Key))
		if name, opened := open(openers, r); !opened {
			closed[string(r.Key)] = Need{Name: name, SameName: len(openers[name]) > 0}
		}
		for _, keys := range conflicts {
			if position := keys.shadowed(r.Value); position > 0 {
				closed[string(r.Key)] = Need{Name: keys.name, SameName: true, Shadowed: position}
			}
		}
		return nil
	})
	counts := map[Need]int{}
	for _, need := range closed {
		counts[need]++
	}
	var needs []Need
	for need, count := range counts {
		need.Values = count
		needs = append(needs, need)
	}
	slices.SortFunc(needs, func(a, b Need) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Shadowed-b.Shadowed) })
	return needs, err
}

// open also returns true for a value that is not encrypted.
func open(openers map[string][]opener, r snapshot.Record) (name string, opened bool) {
	rest, encrypted := bytes.CutPrefix(r.Value, []byte(magic))
	if !encrypted {
		return "", true
	}
	for name, all := range openers { // the name of a key can have colons
		if sealed, ok := bytes.CutPrefix(rest, []byte(name+":")); ok && slices.ContainsFunc(all, func(opens opener) bool { return opens(r.Key, sealed) }) {
			return name, true
		}
	}
	parts := bytes.SplitN(rest, []byte(":"), 4)
	return string(bytes.Join(parts[:len(parts)-1], []byte(":"))), len(parts) < 4
}

func openersOf(config []byte) (map[string][]opener, error) {
	c, err := parseConfiguration(config)
	openers := map[string][]opener{}
	for _, e := range c.Entries {
		for _, p := range e.readers() {
			for kind, s := range p {
				if kind == kms {
					name := kms + ":" + cmp.Or(s.APIVersion, "v1") + ":" + s.Name
					openers[name] = []opener{func(_, _ []byte) bool { return true }}
				}
				for _, k := range s.Keys {
					name := kind + ":v1:" + k.Name
					openers[name] = append(openers[name], openerOf(kind, k.Secret))
				}
			}
		}
	}
	return openers, err
}

// openerOf follows k8s.io/apiserver/pkg/storage/value/encrypt.
func openerOf(kind, encoded string) opener {
	secret, _ := base64.StdEncoding.DecodeString(encoded) // a damaged key opens nothing
	block, err := aes.NewCipher(secret)
	switch {
	case kind == "secretbox" && len(secret) == 32:
		return func(_, sealed []byte) bool {
			const nonce = 24
			if len(sealed) < nonce {
				return false
			}
			_, ok := secretbox.Open(nil, sealed[nonce:], (*[nonce]byte)(sealed), (*[32]byte)(secret))
			return ok
		}
	case kind == "aesgcm" && err == nil:
		return func(etcdKey, sealed []byte) bool {
			gcm, err := cipher.NewGCMWithRandomNonce(block)
			if err == nil {
				_, err = gcm.Open(nil, nil, sealed, etcdKey)
			}
			return err == nil
		}
	case kind == "aescbc" && err == nil:
		return func(_, sealed []byte) bool {
			if len(sealed) < 2*aes.BlockSize {
				return false
			}
			first := make([]byte, aes.BlockSize)
			cipher.NewCBCDecrypter(block, sealed[:aes.BlockSize]).CryptBlocks(first, sealed[aes.BlockSize:2*aes.BlockSize])
			// CBC has no checksum, but an object begins as protobuf, JSON or CBOR, or is compressed.
			starts := []string{"k8s\x00", `{"`, "\xd9\xd9\xf7", "\x00k8s"}
			return slices.ContainsFunc(starts, func(start string) bool { return bytes.HasPrefix(first, []byte(start)) })
		}
	}
	return func(_, _ []byte) bool { return false }
}

// Unsaved is Missing for the keys in the certificate directory.
func Unsaved(ctx context.Context, store *pki.Store, c *inventory.Cluster, file string) ([]Need, error) {
	if needs, err := Missing(ctx, file, nil); len(needs) == 0 { // no identity is needed then
		return nil, err
	}
	saved, err := Load(store, c)
	if err != nil {
		return nil, err
	}
	config, err := saved.Encryption()
	if err != nil {
		return nil, err
	}
	return Missing(ctx, file, config)
}

// Exported names the configuration with all saved keys in a message.
const Exported = "the encryption.yaml of muster certs export --for control-plane DIR"

// UnsavedText describes the result of Unsaved.
func UnsavedText(c *inventory.Cluster, needs []Need) string {
	text := fmt.Sprintf("the backup needs %s, which %s lacks", List(needs), c.PKI.Dir)
	if fix := Reorder(needs, Exported); fix != "" {
		text += "; " + fix
	}
	return text
}
