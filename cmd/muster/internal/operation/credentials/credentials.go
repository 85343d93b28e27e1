// Package credentials gets the passphrases, identities and passwords of a command from its environment or the terminal.
package credentials

import (
	"sync"

	"muster/cmd/muster/internal/ui/prompt"
	"muster/provision/remote"
)

// Store gets the secrets of one command line, and keeps them so that it asks for each only once.
type Store struct {
	// CAIdentity is the identity file that decrypts the keys in the certificate directory.
	CAIdentity string
	// Pipes has the copies of the identities that were passed as pipes.
	Pipes PipeCopies

	prompt   *prompt.Prompter
	sudo     *remote.Sudo
	sudoOnce sync.Once
	// identityPassphrases has a function for each SSH key that asks for its passphrase once.
	identityPassphrases sync.Map
}

// NewStore returns a Store that asks through a Prompter for what the environment lacks.
func NewStore(prompter *prompt.Prompter) *Store { return &Store{prompt: prompter} }

// Close deletes the copies of identities.
func (s *Store) Close() { s.Pipes.close() }
