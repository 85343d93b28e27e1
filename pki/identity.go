package pki

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"golang.org/x/crypto/ssh"
)

// keyring decrypts the keys that are encrypted for recipients. It reads the identities once, when
// the first key is needed.
type keyring struct {
	keys Keys
	dir  string

	mu         sync.Mutex
	identities []age.Identity
	files      []string // those that the identities are from
	// refused is why an SSH key with a passphrase could not be used; age keeps only its text.
	refused error
}

// errNoMatch is wrapped when none of the user's identities is a recipient.
var errNoMatch = errors.New("no identity")

const identityHint = "pass the private key of one of pki.recipients with --ca-identity or MUSTER_CA_IDENTITY"

// open decrypts a file. The error is never fs.ErrNotExist, which callers take for a missing key.
func (k *keyring) open(name string, sealed []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.load(); err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", name, err)
	}
	if len(k.identities) == 0 {
		return nil, &Error{fmt.Errorf("decrypt %s: %w was given, and there is no ssh-ed25519 or ssh-rsa key in ~/.ssh", name, errNoMatch), identityHint}
	}
	k.refused = nil
	r, err := age.Decrypt(armor.NewReader(bytes.NewReader(sealed)), k.identities...)
	var key []byte
	if err == nil {
		key, err = io.ReadAll(r)
	}
	var noMatch *age.NoIdentityMatchError
	switch {
	case err == nil:
		return key, nil
	case k.refused != nil:
		return nil, fmt.Errorf("decrypt %s: %w", name, k.refused)
	case errors.As(err, &noMatch):
		return nil, &Error{fmt.Errorf("decrypt %s: %w in %s is among its recipients", name, errNoMatch, strings.Join(k.files, ", ")),
			identityHint + "; if you were added recently, have another recipient run muster apply, and get the directory again"}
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
		found, needsPassphrase, err := k.read(file)
		switch {
		case err != nil && file == k.keys.IdentityFile:
			return err
		case err != nil || slices.Contains(k.files, file):
			continue
		case needsPassphrase:
			locked = append(locked, found...)
		default:
			k.identities = append(k.identities, found...)
		}
		k.files = append(k.files, file)
	}
	k.identities = append(k.identities, locked...)
	return nil
}

// read returns the identities in a file of age-keygen or ssh-keygen.
func (k *keyring) read(file string) (found []age.Identity, needsPassphrase bool, err error) {
	if strings.Contains(file, "AGE-SECRET-KEY-") || strings.Contains(file, "PRIVATE KEY-") {
		return nil, false, &Error{errors.New("the identity is a private key, not the name of a file"), "write the key to a file, and pass its path"}
	}
	text, err := os.ReadFile(file)
	var cause *fs.PathError
	if errors.As(err, &cause) {
		return nil, false, &Error{fmt.Errorf("read the identity %s: %s", file, cause.Err.Error()), identityHint}
	}
	text = withUnixLines(bytes.TrimPrefix(text, []byte("\uFEFF")))
	if found, err = age.ParseIdentities(bytes.NewReader(text)); err == nil {
		return found, false, nil
	}
	identity, err := agessh.ParseIdentity(text)
	var encrypted *ssh.PassphraseMissingError
	if needsPassphrase = errors.As(err, &encrypted); needsPassphrase {
		identity, err = k.withPassphrase(file, text, encrypted.PublicKey)
	}
	if err != nil {
		return nil, false, &Error{fmt.Errorf("%s contains no age identity and no private ssh-ed25519 or ssh-rsa key", file), identityHint}
	}
	return []age.Identity{identity}, needsPassphrase, nil
}

// withPassphrase returns an identity that asks for its passphrase only if it is a recipient.
func (k *keyring) withPassphrase(file string, text []byte, public ssh.PublicKey) (age.Identity, error) {
	if public == nil { // a key in the PEM format has it only beside it
		line, err := os.ReadFile(file + ".pub")
		if err == nil {
			public, _, _, _, err = ssh.ParseAuthorizedKey(line)
		}
		if err != nil {
			return nil, err
		}
	}
	return agessh.NewEncryptedSSHIdentity(public, text, func() ([]byte, error) {
		if k.keys.IdentityPassphrase == nil {
			k.refused = &Error{fmt.Errorf("%s has a passphrase, and there is no terminal to ask for it", file),
				"run the command in a terminal, or set MUSTER_CA_IDENTITY_PASSPHRASE; an ssh-agent cannot decrypt"}
			return nil, k.refused
		}
		passphrase, err := k.keys.IdentityPassphrase(file)
		k.refused = cmp.Or[error](err, &Error{fmt.Errorf("the passphrase of %s is wrong", file), "run the command again with the right passphrase"})
		if _, wrong := ssh.ParseRawPrivateKeyWithPassphrase(text, passphrase); err == nil && wrong == nil {
			k.refused = nil
		}
		return passphrase, k.refused
	})
}

// withUnixLines undoes what a checkout on Windows does to a text.
func withUnixLines(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) }
