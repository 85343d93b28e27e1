package certificates

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"muster/pki"
	"muster/provision/hint"
)

// NewDirectory creates a private directory for the saved keys of Kubernetes. It refuses one that is in use, because
// a key in it may be the only copy.
func NewDirectory(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) > 0 {
		return hint.Add(fmt.Errorf("%s is not empty", dir), "pass a new directory")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil || !pki.InRepository(dir) {
		return err
	}
	return pki.KeepOutOfGit(dir)
}
