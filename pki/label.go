package pki

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"muster/pki/userkey"
)

// labelStanza is a stanza of the age header that other programs skip. Its argument is a checksum of
// the recipients, and its body a label. Earlier releases write no body.
const labelStanza = "muster-recipients"

// label says who can decrypt a key file, which age itself does not tell. Unlike ca.recipients, it
// can be changed only by somebody who can decrypt the file: age authenticates the header.
type label struct {
	Recipients []string          `json:"recipients"`
	Former     []formerRecipient `json:"former,omitempty"`
}

// seal encrypts a key, and labels the file.
func (all recipients) seal(key []byte, former []formerRecipient) ([]byte, error) {
	l := label{Former: former}
	var to []age.Recipient
	for _, r := range all {
		to, l.Recipients = append(to, r.to), append(l.Recipients, r.line)
	}
	body, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}
	to[0] = withStanza{all[0].to, &age.Stanza{Type: labelStanza, Args: []string{all.checksum()}, Body: body}}
	return seal(key, to...)
}

// withStanza adds a stanza to those of a recipient. As a recipient of its own, it could not share
// a file with post-quantum ones.
type withStanza struct {
	userkey.Recipient
	stanza *age.Stanza
}

// WrapWithLabels implements age.RecipientWithLabels.
func (w withStanza) WrapWithLabels(fileKey []byte) ([]*age.Stanza, []string, error) {
	stanzas, labels, err := w.Recipient.WrapWithLabels(fileKey)
	return append([]*age.Stanza{w.stanza}, stanzas...), labels, err
}

func (all recipients) checksum() string {
	var keys []string
	for _, r := range all {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)
	sum := sha256.Sum256([]byte(strings.Join(keys, "\n")))
	return hex.EncodeToString(sum[:16])
}

// header is what an encrypted key shows without an identity. It is genuine if the key can be decrypted.
type header struct {
	label
	checksum string
	stanzas  int // without the label
}

// Unwrap implements age.Identity, and only reads.
func (h *header) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	for _, s := range stanzas {
		if s.Type != labelStanza || len(s.Args) != 1 {
			h.stanzas++
			continue
		}
		h.checksum = s.Args[0]
		_ = json.Unmarshal(s.Body, &h.label) // it may be empty
	}
	return nil, age.ErrIncorrectIdentity
}

func (d directory) header(key string) (h header) {
	sealed, _ := d.readFile(key + sealedSuffix)                                     // a missing file has no label
	_, _ = age.Decrypt(armor.NewReader(bytes.NewReader(withUnixLines(sealed))), &h) // it always fails
	return h
}

// maxGuessed is how many of the candidates may be no recipients of a file that has only a checksum.
const maxGuessed = 3

// readers returns the recipients of the file; none if they are unknown. Those of a file from an
// earlier release are found among the listed and the wanted ones.
func (h header) readers(listed, wanted recipients) recipients {
	named, _ := parseRecipients(h.Recipients) // none then
	for _, candidates := range []recipients{named, listed, wanted} {
		found := candidates.withChecksum(h.checksum, 0, maxGuessed)
		anyNumber := slices.ContainsFunc(found, func(r Recipient) bool { return r.to.Plugin != "" })
		if len(found) == h.stanzas || anyNumber {
			return found
		}
	}
	return nil
}

// withChecksum searches by leaving out some recipients, from a position on.
func (all recipients) withChecksum(sum string, from, leaveOut int) recipients {
	if all.checksum() == sum {
		return all
	}
	for i := from; i < len(all) && leaveOut > 0; i++ {
		if found := slices.Concat(all[:i], all[i+1:]).withChecksum(sum, i, leaveOut-1); found != nil {
			return found
		}
	}
	return nil
}

// readers returns who can decrypt a key that is encrypted for recipients; none if that is unknown.
func (d directory) readers(key string, listed, wanted recipients) (recipients, error) {
	_, err := d.read(key) // it authenticates the header
	return d.header(key).readers(listed, wanted), err
}

// newReaders returns the recipients of a new key; none if it is not to be encrypted. They are
// those of the keys that give full access, so that an edit of ca.recipients admits nobody.
func (d directory) newReaders() (recipients, error) {
	listed, err := d.recipients()
	keys := slices.DeleteFunc([]string{caKey, healthcheckClient + ".key"}, func(key string) bool { return !d.has(key + sealedSuffix) })
	if err != nil || len(keys) == 0 {
		return listed, err
	}
	var common recipients
	for i, key := range keys {
		readers, err := d.readers(key, listed, nil)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			common = readers
		}
		if common = common.and(readers); len(common) == 0 {
			return nil, &Error{fmt.Errorf("%s is not encrypted for the recipients in %s", d.path(key+sealedSuffix), caRecipients),
				"restore both files from version control, or run muster apply"}
		}
	}
	return common, nil
}
