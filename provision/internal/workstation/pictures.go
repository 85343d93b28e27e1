package workstation

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"

	"muster/provision/base/durable"
	"muster/provision/internal/host/baseline"
	"muster/provision/inventory"
)

// picturesPath follows the name of the ledger, so that a copy of a cluster has pictures of its own.
func picturesPath(cluster *inventory.Cluster) string {
	return filepath.Join(Dir(cluster), strings.Replace(filepath.Base(LedgerPath(cluster)), "ledger", ".pictures1", 1))
}

// ReadPictures returns the pictures of the machines from when they last worked. A file that cannot be used counts as none.
func ReadPictures(cluster *inventory.Cluster) map[string]baseline.Picture {
	var all map[string]baseline.Picture
	text, err := os.ReadFile(picturesPath(cluster))
	if err != nil || json.Unmarshal(text, &all) != nil || all == nil {
		return map[string]baseline.Picture{}
	}
	return all
}

// WritePictures replaces them. The ledger has created the directory.
func WritePictures(cluster *inventory.Cluster, all map[string]baseline.Picture) error {
	return durable.WriteFile(picturesPath(cluster), 0o600, func(w io.Writer) error { return json.NewEncoder(w).Encode(all) })
}
