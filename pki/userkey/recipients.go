package userkey

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
)

// Recipients are public keys of which each can decrypt.
type Recipients []Recipient

// nextKey finds the comma before a further key. The comment of a key may contain other commas.
var nextKey = regexp.MustCompile(`,\s*(age1|ssh-)`)

// SplitRecipients returns the keys in a text that separates them by commas.
func SplitRecipients(text string) (keys []string) {
	begin := 0
	for _, at := range nextKey.FindAllStringSubmatchIndex(text, -1) {
		keys, begin = append(keys, text[begin:at[0]]), at[2]
	}
	return append(keys, text[begin:])
}

// ParseRecipients reads one public key, or several with commas between them. Its errors are like those of ParseRecipient.
func ParseRecipients(text string) (all Recipients, err error) {
	for _, key := range SplitRecipients(text) {
		r, err := ParseRecipient(key)
		if err != nil {
			return nil, err
		}
		isOtherKind := func(other Recipient) bool { return r.Plugin+other.Plugin == "" && r.PostQuantum != other.PostQuantum }
		if slices.ContainsFunc(all, isOtherKind) {
			return nil, errMixed
		}
		all = append(all, r)
	}
	return all, nil
}

var errMixed = &Error{errors.New("mixes post-quantum keys with others"), "list only post-quantum keys, or none"}

// String returns the same text for the same keys in any order. For one key it is that of the Recipient.
func (all Recipients) String() string {
	var keys []string
	for _, r := range all {
		keys = append(keys, r.key)
	}
	slices.Sort(keys)
	return strings.Join(slices.Compact(keys), ",")
}

// Wrap implements age.Recipient.
func (all Recipients) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, _, err := all.WrapWithLabels(fileKey)
	return stanzas, err
}

// WrapWithLabels implements age.RecipientWithLabels. Like age, it demands the same labels of all keys.
func (all Recipients) WrapWithLabels(fileKey []byte) (stanzas []*age.Stanza, labels []string, err error) {
	for i, r := range all {
		more, own, err := r.WrapWithLabels(fileKey)
		if err != nil {
			return nil, nil, err
		}
		if slices.Sort(own); i > 0 && !slices.Equal(own, labels) {
			return nil, nil, errMixed
		}
		stanzas, labels = append(stanzas, more...), own
	}
	return stanzas, labels, nil
}
