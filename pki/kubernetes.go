package pki

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"
)

// kubernetesDir has a folder for each cluster, with a file for each version of the keys of its Kubernetes.
const kubernetesDir = "kubernetes"

// versionFormat makes the names of those files sort by age, also after a merge of two checkouts.
const versionFormat = "20060102T150405Z"

// KubernetesKeys returns the versions that SaveKubernetesKeys has written for a cluster, oldest first,
// and then those that the user has moved to a folder below. The names are relative to the directory.
func (s *Store) KubernetesKeys(cluster string) (versions []File, err error) {
	d, folder := s.look(), path.Join(kubernetesDir, cluster)
	for _, name := range slices.Concat(d.versions(folder), d.versions(folder+"/*")) {
		content, err := d.read(name)
		if err != nil {
			return nil, err
		}
		versions = append(versions, File{name, content, secretMode})
	}
	return versions, nil
}

// SaveKubernetesKeys adds a version, which is protected like the other keys. It replaces none.
func (s *Store) SaveKubernetesKeys(ctx context.Context, cluster string, content []byte) error {
	return s.locked(ctx, func(d directory) error {
		folder, at := path.Join(kubernetesDir, cluster), s.now().UTC()
		for _, name := range slices.Concat(d.versions(folder), d.versions(folder+"/*")) {
			// The clock of another workstation may be ahead.
			if earlier, err := time.Parse(versionFormat, strings.TrimSuffix(path.Base(name), ".key")); err == nil && at.Before(earlier.Add(time.Second)) {
				at = earlier.Add(time.Second)
			}
		}
		return d.write(path.Join(folder, at.Format(versionFormat)+".key"), content, secretMode)
	})
}

func (d directory) versions(folder string) []string {
	names := d.matching(folder + "/[0-9]*Z.key")
	slices.Sort(names)
	return names
}
