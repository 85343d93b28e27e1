package credentials

import (
	"bytes"
	"context"
	"errors"
	"os"
	"sync"

	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/pki/userkey"
)

// The environment variables for encrypted keys.
const (
	passphraseVariable    = "MUSTER_CA_PASSPHRASE"
	newPassphraseVariable = "MUSTER_CA_NEW_PASSPHRASE"
	identityVariable      = "MUSTER_CA_IDENTITY"
)

// CAKeys returns how to decrypt the keys in the certificate directory. It asks for a passphrase only once.
func (s *Store) CAKeys(ctx context.Context) pki.Keys {
	keys := pki.Keys{IdentityFile: s.CAIdentity, IdentityPassphrase: s.identityPassphrase(ctx)}
	if keys.IdentityFile == "" {
		keys.IdentityFile = os.Getenv(identityVariable)
	}
	keys.IdentityFile = s.Pipes.Path(keys.IdentityFile)
	if given := os.Getenv(passphraseVariable); given != "" {
		keys.Passphrase = func(string) ([]byte, error) { return []byte(given), nil }
	} else if s.prompt.CanAskSecret() {
		var typed []byte
		keys.Passphrase = func(question string) (_ []byte, err error) {
			if typed == nil {
				typed, err = s.prompt.AskSecret(ctx, question)
			}
			return typed, err
		}
	}
	return keys
}

// identityPassphrase returns the source of the passphrases of identity files; nil if there is none.
func (s *Store) identityPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(userkey.PassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !s.prompt.CanAskSecret() {
		return nil
	}
	return func(file string) ([]byte, error) {
		ask, _ := s.identityPassphrases.LoadOrStore(file, sync.OnceValues(func() ([]byte, error) {
			return s.prompt.AskSecret(ctx, "passphrase of "+file+", to decrypt the certificate directory")
		}))
		return ask.(func() ([]byte, error))()
	}
}

// NewPassphrase asks for a new passphrase, twice.
func (s *Store) NewPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(newPassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !s.prompt.CanPrompt() {
		return func(string) ([]byte, error) {
			return nil, usage.Error(errors.New("muster asks for the new passphrase, but standard input is not a terminal"),
				"run it on a terminal, or set "+newPassphraseVariable)
		}
	}
	return func(question string) ([]byte, error) {
		first, err := s.prompt.AskSecret(ctx, question)
		if err != nil {
			return nil, err
		}
		second, err := s.prompt.AskSecret(ctx, "repeat the passphrase")
		if err == nil && !bytes.Equal(first, second) {
			err = usage.Error(errors.New("the two passphrases differ"), "run the command again; nothing was changed")
		}
		return first, err
	}
}
