// Package durable makes files and changes of a directory survive a power failure.
package durable

import (
	"errors"
	"fmt"
	"os"
)

// SyncDir writes the entries of a directory to disk.
func SyncDir(path string) error {
	f, err := os.Open(path)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Errorf("write the directory %s to disk: %w", path, err)
	}
	return nil
}
