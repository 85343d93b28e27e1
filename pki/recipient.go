package pki

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"golang.org/x/crypto/ssh"
)

// Recipient is the public key of a person or a pipeline that can decrypt the keys of a directory.
type Recipient struct {
	// Key is the public key without a comment.
	Key string

	line, name string
	to         age.Recipient
}

// ParseRecipient reads an age public key or the line of an SSH public key. The error never quotes
// the text, which may be a secret key.
func ParseRecipient(text string) (Recipient, error) {
	text = strings.TrimSpace(text)
	switch {
	case strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY"), strings.Contains(text, "PRIVATE KEY"):
		return Recipient{}, &Error{errors.New("is a private key, which must not be in an inventory"), "create a new pair of keys, and write its public key"}
	case strings.ContainsAny(text, "\r\n"):
		return Recipient{}, &Error{errors.New("has more than one line"), "write each public key as a separate item of the list"}
	}
	if key, _, _ := strings.Cut(text, " "); strings.HasPrefix(key, "age1") {
		if to, err := age.ParseX25519Recipient(key); err == nil {
			return Recipient{Key: key, line: text, name: text, to: to}, nil
		}
	}
	public, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return Recipient{}, &Error{errors.New("is not a public key, or has a typing error"), "write the content of a file such as ~/.ssh/id_ed25519.pub, or the key that age-keygen prints: age1..."}
	}
	key := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public)))
	to, err := agessh.ParseRecipient(key)
	if err != nil {
		return Recipient{}, &Error{fmt.Errorf("is an SSH key (%s) that cannot be used for encryption", public.Type()), "write an ssh-ed25519 key, an ssh-rsa key of at least 2048 bits, or an age key"}
	}
	return Recipient{Key: key, line: strings.TrimSpace(key + " " + comment), name: strings.TrimSpace(ssh.FingerprintSHA256(public) + " " + comment), to: to}, nil
}

// String is the age key or the fingerprint of the SSH key, followed by the comment.
func (r Recipient) String() string { return r.name }

// recipients are those of one directory, each of them once.
type recipients []Recipient

func parseRecipients(lines []string) (recipients, error) {
	var all recipients
	for i, line := range lines {
		r, err := ParseRecipient(line)
		if err != nil {
			return nil, fmt.Errorf("recipient %d %w", i+1, err)
		}
		if !all.has(r) {
			all = append(all, r)
		}
	}
	return all, nil
}

func (all recipients) has(r Recipient) bool {
	return slices.ContainsFunc(all, func(o Recipient) bool { return o.Key == r.Key })
}

func (all recipients) without(others recipients) recipients {
	return slices.DeleteFunc(slices.Clone(all), others.has)
}

// listHeader is the first line of ca.recipients if all keys are encrypted. Earlier releases read
// that file before they create another CA, and stop at this line.
const (
	listPrefix = "format "
	listHeader = listPrefix + "2"
)

func (all recipients) text() []byte {
	text := listHeader + "\n# Written by muster apply. To add or remove a key, edit pki.recipients in the inventory.\n"
	for _, r := range all {
		text += r.line + "\n"
	}
	return []byte(text)
}

// recipients returns the recipients of new keys. It returns none unless all keys of the directory
// are to be encrypted.
func (d directory) recipients() (recipients, error) {
	text, err := d.read(caRecipients)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, listPrefix) }) {
		return nil, nil // the list of EncryptKey
	}
	if number, ok := strings.CutPrefix(lines[0], listPrefix); ok && lines[0] != listHeader {
		return nil, &Error{fmt.Errorf("%s has format %s, but this muster version reads %s", d.path(caRecipients), number, listHeader), "use the muster version that wrote it"}
	}
	all, err := parseRecipients(lines[1:])
	if err != nil || len(all) == 0 {
		return nil, &Error{fmt.Errorf("%s is damaged or has a merge conflict", d.path(caRecipients)), "restore the file from version control, then run muster apply"}
	}
	return all, nil
}

// seal encrypts a key, and labels the file with the list. An age header does not tell who its
// recipients are, and after a kill or a merge the files of a directory can differ.
func (all recipients) seal(key []byte) ([]byte, error) {
	to := []age.Recipient{all.label()}
	for _, r := range all {
		to = append(to, r.to)
	}
	return seal(key, to...)
}

// label is a checksum of recipients, as a stanza of the age header that other programs skip.
type label string

const labelStanza = "muster-recipients"

func (all recipients) label() label {
	var keys []string
	for _, r := range all {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)
	sum := sha256.Sum256([]byte(strings.Join(keys, "\n")))
	return label(hex.EncodeToString(sum[:16]))
}

// Wrap implements age.Recipient.
func (l label) Wrap([]byte) ([]*age.Stanza, error) {
	return []*age.Stanza{{Type: labelStanza, Args: []string{string(l)}}}, nil
}

// labelReader is an age.Identity that only reads the label.
type labelReader struct{ found label }

func (l *labelReader) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	for _, s := range stanzas {
		if s.Type == labelStanza && len(s.Args) == 1 {
			l.found = label(s.Args[0])
		}
	}
	return nil, age.ErrIncorrectIdentity
}

// labelOf returns the label of an encrypted key; empty if it has none.
func labelOf(sealed []byte) label {
	var reader labelReader
	_, _ = age.Decrypt(armor.NewReader(bytes.NewReader(sealed)), &reader) // it always fails
	return reader.found
}
