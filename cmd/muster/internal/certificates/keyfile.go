package certificates

import (
	"fmt"
	"os"
	"path/filepath"

	"muster/pki"
	"muster/provision/inventory"
)

// ClientKeyFile returns a path at which another program of this user can read the key of muster's
// client certificate, until remove is called.
func ClientKeyFile(cluster *inventory.Cluster, store *pki.Store) (path string, remove func(), err error) {
	_, client, err := store.OpenClient()
	if err != nil || !store.Shared() {
		return filepath.Join(cluster.PKI.Dir, "healthcheck-client.key"), func() {}, err
	}
	file, err := os.CreateTemp("", "muster-client-")
	if err != nil {
		return "", nil, fmt.Errorf("pass the client key: %w", err)
	}
	unlink := func() { _ = os.Remove(file.Name()) }
	remove = func() { file.Close(); unlink() }
	// With /proc the file needs no name, so that a kill leaves no key behind.
	path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd())
	if _, err := os.Stat(path); err == nil {
		unlink()
	} else {
		path = file.Name()
	}
	if _, err := file.Write(client.Key); err != nil {
		remove()
		return "", nil, fmt.Errorf("pass the client key: %w", err)
	}
	return path, remove, nil
}
