package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"sync"

	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/pki/userkey"
	"muster/provision"
	"muster/provision/inventory"
)

// The environment variables for encrypted keys.
const (
	passphraseVariable    = "MUSTER_CA_PASSPHRASE"
	newPassphraseVariable = "MUSTER_CA_NEW_PASSPHRASE"
	identityVariable      = "MUSTER_CA_IDENTITY"
)

// caKeys returns how to decrypt the keys in the certificate directory. It asks for a passphrase only once.
func (a *app) caKeys(ctx context.Context) pki.Keys {
	if a.partOf != nil {
		return a.partOf.caKeys(ctx)
	}
	keys := pki.Keys{IdentityFile: a.caIdentity, IdentityPassphrase: a.identityPassphrase(ctx)}
	if keys.IdentityFile == "" {
		keys.IdentityFile = os.Getenv(identityVariable)
	}
	keys.IdentityFile = a.pipes.path(keys.IdentityFile)
	if given := os.Getenv(passphraseVariable); given != "" {
		keys.Passphrase = func(string) ([]byte, error) { return []byte(given), nil }
	} else if a.canAskSecret() {
		var typed []byte
		keys.Passphrase = func(question string) (_ []byte, err error) {
			if typed == nil {
				typed, err = a.askSecret(ctx, question)
			}
			return typed, err
		}
	}
	return keys
}

// identityPassphrase returns the source of the passphrases of identity files; nil if there is none.
func (a *app) identityPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(userkey.PassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !a.canAskSecret() {
		return nil
	}
	return func(file string) ([]byte, error) {
		ask, _ := a.identityPassphrases.LoadOrStore(file, sync.OnceValues(func() ([]byte, error) {
			return a.askSecret(ctx, "passphrase of "+file+", to decrypt the certificate directory")
		}))
		return ask.(func() ([]byte, error))()
	}
}

// certificates opens the certificate directory of a cluster.
func (a *app) certificates(ctx context.Context, cluster *inventory.Cluster) *pki.Store {
	return provision.Certificates(cluster, provision.Options{CAKeys: a.caKeys(ctx)})
}

// newPassphrase asks for a new passphrase, twice.
func (c certs) newPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(newPassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !c.canPrompt() {
		return func(string) ([]byte, error) {
			return nil, usage.Error(errors.New("muster asks for the new passphrase, but standard input is not a terminal"),
				"run it on a terminal, or set "+newPassphraseVariable)
		}
	}
	return func(question string) ([]byte, error) {
		first, err := c.askSecret(ctx, question)
		if err != nil {
			return nil, err
		}
		second, err := c.askSecret(ctx, "repeat the passphrase")
		if err == nil && !bytes.Equal(first, second) {
			err = usage.Error(errors.New("the two passphrases differ"), "run the command again; nothing was changed")
		}
		return first, err
	}
}

// kubeAPIServer is the only value of --for.
const kubeAPIServer = "kube-apiserver"

// controlPlane is the value of --for that exports the saved keys of Kubernetes.
const controlPlane = "control-plane"
