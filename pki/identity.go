package pki

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/armor"

	"muster/pki/userkey"
)

// keyring decrypts the keys that are encrypted for recipients. It reads the identities once, when
// the first key is needed.
type keyring struct {
	keys Keys
	dir  string

	mu         sync.Mutex
	identities []age.Identity
	files      []string // those that the identities are from
	// opened has the keys by their encrypted form: a hardware token may need a touch for each.
	opened map[string][]byte
}

// errNoMatch is wrapped when none of the user's identities is a recipient.
var errNoMatch = errors.New("no identity")

const identityHint = "pass the private key of one of pki.recipients with --ca-identity or MUSTER_CA_IDENTITY"

// open decrypts a file. The error is never fs.ErrNotExist, which callers take for a missing key.
func (k *keyring) open(name string, sealed []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if key, ok := k.opened[string(sealed)]; ok {
		return bytes.Clone(key), nil
	}
	if err := k.load(); err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", name, err)
	}
	if len(k.identities) == 0 {
		return nil, &Error{fmt.Errorf("decrypt %s: %w was given, and there is no ssh-ed25519 or ssh-rsa key in ~/.ssh", name, errNoMatch), identityHint}
	}
	r, err := age.Decrypt(armor.NewReader(bytes.NewReader(sealed)), k.identities...)
	var key []byte
	if err == nil {
		key, err = io.ReadAll(r)
	}
	var noMatch *age.NoIdentityMatchError
	var unusable *userkey.Error
	switch {
	case err == nil:
		k.opened[string(sealed)] = bytes.Clone(key)
		return key, nil
	case errors.As(err, &unusable):
		return nil, &Error{fmt.Errorf("decrypt %s: %s", name, err.Error()), unusable.Hint()}
	case errors.As(err, &noMatch):
		return nil, &Error{fmt.Errorf("decrypt %s: %w in %s is among its recipients", name, errNoMatch, strings.Join(k.files, ", ")),
			identityHint + "; if you were added recently, have another recipient apply the inventory, and get the directory again"}
	}
	return nil, &Error{fmt.Errorf("decrypt %s: the file is damaged or has a merge conflict: %w", name, err), "restore the file from version control"}
}

func (k *keyring) load() error {
	if k.identities != nil {
		return nil
	}
	files := k.keys.DefaultIdentityFiles
	if k.keys.IdentityFile != "" {
		files = []string{k.keys.IdentityFile}
		// That identity may be for a CA key of EncryptKey, in a directory that is being converted.
		if key, _ := os.ReadFile(filepath.Join(k.dir, caKey)); isSealed(key) {
			files = append(files, k.keys.DefaultIdentityFiles...)
		}
	}
	var locked []age.Identity // last: another one may need no passphrase
	for _, file := range files {
		found, err := userkey.ReadIdentity(file, k.keys.IdentityPassphrase)
		switch {
		case err != nil && file == k.keys.IdentityFile:
			return explained(err, identityHint)
		case err != nil || slices.Contains(k.files, file):
			continue
		case found.Locked:
			locked = append(locked, found)
		default:
			k.identities = append(k.identities, found)
		}
		k.files = append(k.files, file)
	}
	k.identities = append(k.identities, locked...)
	return nil
}

// explained returns an error of package userkey with its own hint, or else with the given one.
func explained(err error, hint string) *Error {
	if own := (*userkey.Error)(nil); errors.As(err, &own) {
		hint = own.Hint()
	}
	return &Error{err, hint}
}

// withUnixLines undoes what a checkout on Windows does to a text.
func withUnixLines(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) }
