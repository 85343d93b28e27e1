package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"muster/provision"
	"muster/provision/inventory"
)

// verifiedRecord has the path of the copy that the last verification has made, relative to the backups of the cluster.
const verifiedRecord = "last-verified"

// OpenReplacing is Open that deletes the copy which its last call has left on the workstation. The
// copies of other commands stay: an interrupted restore needs its state.
func (s Source) OpenReplacing(ctx context.Context, cluster *inventory.Cluster, o provision.Options) (Opened, error) {
	dir := filepath.Dir(provision.ArchivedStatesDir(cluster))
	before, last := copiesIn(dir), lastVerified(dir)
	opened, err := s.Open(ctx, cluster, o)
	isOwn := opened.Name == last || !slices.Contains(before, opened.Name)
	if err != nil || !isOwn || !slices.Contains(copiesIn(dir), opened.Name) {
		return opened, err
	}
	if err := replaceCopy(dir, last, opened.Name); err != nil {
		opened.Close()
		return Opened{}, fmt.Errorf("delete the copy of the last verification: %w", err)
	}
	return opened, nil
}

// copiesIn returns the files that were read from a continuous backup, or fetched from a host.
func copiesIn(dir string) (files []string) {
	for _, folder := range []string{"continuous", "scheduled"} {
		entries, _ := os.ReadDir(filepath.Join(dir, folder)) // it may not exist yet
		for _, e := range entries {
			files = append(files, filepath.Join(dir, folder, e.Name()))
		}
	}
	return files
}

// lastVerified returns "" if the copy is gone, or another command has saved the same state since.
func lastVerified(dir string) string {
	record := filepath.Join(dir, verifiedRecord)
	name, unread := os.ReadFile(record)
	file := filepath.Join(dir, string(name))
	noted, noRecord := os.Stat(record)
	saved, noFile := os.Stat(file)
	if errors.Join(unread, noRecord, noFile) != nil || !slices.Contains(copiesIn(dir), file) || saved.ModTime().After(noted.ModTime()) {
		return ""
	}
	return file
}

func replaceCopy(dir, last, next string) error {
	if last != "" && last != next {
		for _, file := range []string{last, last + ".json"} { // a snapshot of a host has a manifest
			if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	name, err := filepath.Rel(dir, next)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, verifiedRecord), []byte(name), 0o600)
}
