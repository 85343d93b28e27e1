package pki

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"unicode"

	"muster/pki/userkey"
)

// Recipient is the public key of a person or a pipeline that can decrypt the keys of a directory.
type Recipient struct {
	// Key is the public key without a comment.
	Key string

	line, name string
	to         userkey.Recipient
}

// ParseRecipient reads an age public key or the line of an SSH public key. The error never quotes
// the text, which may be a secret key.
func ParseRecipient(text string) (Recipient, error) {
	to, err := userkey.ParseRecipient(text)
	if err != nil {
		return Recipient{}, explained(err, "")
	}
	key := to.String()
	name := cmp.Or(to.Fingerprint, key)
	if to.PostQuantum { // it has 2,000 characters
		name = fmt.Sprintf("%.20s... (SHA-256 %.16x)", key, sha256.Sum256([]byte(key)))
	}
	return Recipient{Key: key, line: strings.TrimSpace(key + " " + to.Comment), name: printable(strings.TrimSpace(name + " " + to.Comment)), to: to}, nil
}

// printable keeps a comment from hiding lines of a plan on a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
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

// and returns the recipients that are in both lists.
func (all recipients) and(others recipients) recipients { return all.without(all.without(others)) }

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

// recipients returns those in ca.recipients. It returns none unless all keys of the directory
// are to be encrypted.
func (d directory) recipients() (recipients, error) {
	text, err := d.read(caRecipients)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	lines := withoutComments(string(text))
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

func withoutComments(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}
