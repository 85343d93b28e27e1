package certificates

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"muster/internal/kubekeys"
	"muster/pki"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// ControlPlaneFiles returns the saved keys of Kubernetes.
func ControlPlaneFiles(cluster *inventory.Cluster, store *pki.Store) ([]pki.File, error) {
	saved, err := kubekeys.Load(store, cluster)
	if err != nil {
		return nil, err
	}
	return saved.Files()
}

// NewDirectory creates a private directory for these files. It refuses one that is in use, because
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
