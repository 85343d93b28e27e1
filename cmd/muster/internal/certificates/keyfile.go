package certificates

import (
	"fmt"
	"os"
	"path/filepath"

	"muster/pki"
	"muster/provision/base/scratch"
	"muster/provision/inventory"
)

// ClientKeyFile returns a path at which another program of this user can read the key of muster's
// client certificate, until remove is called.
func ClientKeyFile(cluster *inventory.Cluster, store *pki.Store) (path string, remove func(), err error) {
	_, client, err := store.OpenClient()
	if err != nil || !store.Shared() {
		return filepath.Join(cluster.PKI.Dir, "healthcheck-client.key"), func() {}, err
	}
	if path, remove, err = scratch.File("muster-client-"); err != nil {
		return "", nil, fmt.Errorf("pass the client key: %w", err)
	}
	if err := os.WriteFile(path, client.Key, 0o600); err != nil {
		remove()
		return "", nil, fmt.Errorf("pass the client key: %w", err)
	}
	return path, remove, nil
}
