// Package userkey reads the keys that people bring: recipients and identities of age, and private
// SSH keys. The certificate directory, the backups and the SSH login accept the same forms through it.
// No error quotes a key.
package userkey

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/plugin"
	"filippo.io/age/tag"
	"golang.org/x/crypto/ssh"
)

// Error is a failure that the owner of the key can correct.
type Error struct {
	err  error
	hint string
}

func (e *Error) Error() string { return e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// Hint says what to do, in one line.
func (e *Error) Hint() string { return e.hint }

// Recipient is a public key to encrypt for.
type Recipient struct {
	// Comment is the text after the key.
	Comment string
	// Fingerprint is that of an SSH key; empty for other keys.
	Fingerprint string
	// Plugin is the program that must be in PATH to encrypt; empty for none.
	Plugin string
	// PostQuantum keys cannot share a file with other keys. It is unknown, and false, for a plugin.
	PostQuantum bool

	key string
	to  age.Recipient
}

// ParseRecipient reads a public key of age or the line of a public SSH key. The text of an error
// continues a sentence that begins with the place of the key.
func ParseRecipient(text string) (Recipient, error) {
	text = strings.TrimSpace(strings.TrimPrefix(text, byteOrderMark))
	switch {
	case isPrivate(text):
		return Recipient{}, &Error{errors.New("is a private key, which must not be in an inventory"), "create a new pair of keys, and write its public key"}
	case strings.ContainsAny(text, "\r\n"):
		return Recipient{}, &Error{errors.New("has more than one line"), "write one public key"}
	case strings.HasPrefix(text, "age1"):
		if r, err := ageRecipient(text); err == nil {
			return r, nil
		}
	}
	public, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return Recipient{}, &Error{errors.New("is not a public key, or has a typing error"), "write the content of a file such as ~/.ssh/id_ed25519.pub, or the key that age-keygen prints: age1..."}
	}
	r := Recipient{key: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))), Comment: comment, Fingerprint: ssh.FingerprintSHA256(public)}
	if r.to, err = agessh.ParseRecipient(r.key); err != nil {
		return Recipient{}, &Error{fmt.Errorf("is an SSH key (%s) that cannot be used for encryption", public.Type()), "write an ssh-ed25519 key, an ssh-rsa key of at least 2048 bits, or an age key"}
	}
	return r, nil
}

func ageRecipient(text string) (r Recipient, err error) {
	r.key = strings.Fields(text)[0]
	r.Comment = strings.TrimSpace(text[len(r.key):])
	kind := r.key[:strings.LastIndexByte(r.key, '1')] // the data of Bech32 has no 1
	r.PostQuantum = kind == "age1pq" || kind == "age1tagpq"
	switch kind {
	case "age":
		r.to, err = age.ParseX25519Recipient(r.key)
	case "age1pq":
		r.to, err = age.ParseHybridRecipient(r.key)
	case "age1tag", "age1tagpq":
		r.to, err = tag.ParseRecipient(r.key)
	default:
		r.Plugin = pluginPrefix + strings.TrimPrefix(kind, "age1")
		r.to, err = plugin.NewRecipient(r.key, pluginUI())
	}
	return r, err
}

// String returns the public key without its comment.
func (r Recipient) String() string { return r.key }

// Wrap implements age.Recipient.
func (r Recipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, _, err := r.WrapWithLabels(fileKey)
	return stanzas, err
}

// WrapWithLabels implements age.RecipientWithLabels.
func (r Recipient) WrapWithLabels(fileKey []byte) (stanzas []*age.Stanza, labels []string, err error) {
	if labelled, ok := r.to.(age.RecipientWithLabels); ok {
		stanzas, labels, err = labelled.WrapWithLabels(fileKey)
	} else {
		stanzas, err = r.to.Wrap(fileKey)
	}
	return stanzas, labels, explainPlugin(err)
}

const pluginPrefix = "age-plugin-"

// pluginUI lets a plugin ask for a PIN or a touch.
func pluginUI() *plugin.ClientUI {
	say := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	return plugin.NewTerminalUI(say, say)
}

func explainPlugin(err error) error {
	if missing := (*plugin.NotFoundError)(nil); errors.As(err, &missing) {
		return &Error{fmt.Errorf("the key needs the program %s, which is not in PATH", pluginPrefix+missing.Name), "install that plugin of age"}
	}
	return err
}

func isPrivate(text string) bool {
	return strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY") || strings.Contains(text, pluginIdentity) || strings.Contains(text, "PRIVATE KEY")
}
