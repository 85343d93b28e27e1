package inventories

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"muster/provision"
	"muster/provision/base/durable"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// NewKey is the host key of a machine of a cluster.
type NewKey struct {
	Cluster *inventory.Cluster
	*remote.HostKeyError
}

// NewKeys returns the host keys of the clusters that the workstation does not know, also with an error.
func NewKeys(ctx context.Context, clusters []*inventory.Cluster, o provision.Options) ([]NewKey, error) {
	var keys []NewKey
	var failed error
	for _, c := range clusters {
		unknown, err := provision.UnknownHostKeys(ctx, c, o)
		failed = errors.Join(failed, err)
		for _, k := range unknown {
			keys = append(keys, NewKey{c, k})
		}
	}
	return keys, failed
}

// Pin writes the keys into the inventories that list the machines.
func Pin(keys []NewKey) error {
	texts := map[string][]byte{}
	for _, k := range keys {
		file := k.Cluster.File()
		if texts[file] == nil {
			text, err := os.ReadFile(file)
			if err != nil {
				return fmt.Errorf("read the inventory: %w", err)
			}
			texts[file] = text
		}
		text, err := k.Cluster.PinHostKey(texts[file], k.Name, k.Fingerprint)
		switch {
		case errors.Is(err, inventory.ErrNotListed):
			return hint.Add(fmt.Errorf("%s is a bastion of the SSH configuration, not of the inventory", k.Host), "log in to it once with ssh")
		case errors.Is(err, inventory.ErrYAMLForm):
			return hint.Add(err, fmt.Sprintf("write hostKey: %s under ssh: of %s", k.Fingerprint, k.Name))
		case err != nil:
			return err
		}
		texts[file] = text
	}
	for file, text := range texts {
		if err := rewrite(file, text); err != nil {
			return err
		}
	}
	return nil
}

// rewrite replaces the content of a file. Links to it and its mode remain.
func rewrite(path string, text []byte) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("write the inventory: %w", err)
	}
	info, err := os.Stat(target)
	if err != nil {
		return fmt.Errorf("write the inventory: %w", err)
	}
	return durable.WriteFile(target, info.Mode().Perm(), func(w io.Writer) error {
		_, err := io.Copy(w, bytes.NewReader(text))
		return err
	})
}
