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
// Versions that are encrypted like the CA key need its passphrase or identity.
func (s *Store) KubernetesKeys(cluster string) (versions []File, err error) {
	s.turn <- struct{}{} // the clusters of a fleet share the passphrase, and ask for it once
	defer func() { <-s.turn }()
	return s.readVersions(cluster, s.openVersion)
}

// KubernetesFingerprints is KubernetesKeys with a fingerprint in place of each file. It needs no passphrase.
func (s *Store) KubernetesFingerprints(cluster string) (versions []File, err error) {
	return s.readVersions(cluster, func(_ string, content []byte) ([]byte, error) { return fingerprintsOf(content), nil })
}

func (s *Store) readVersions(cluster string, convert func(name string, content []byte) ([]byte, error)) (versions []File, err error) {
	d, folder := s.look(), path.Join(kubernetesDir, cluster)
	for _, name := range slices.Concat(d.versions(folder), d.versions(folder+"/*")) {
		content, err := d.read(name)
		if err == nil {
			content, err = convert(name, content)
		}
		if err != nil {
			return nil, err
		}
		versions = append(versions, File{name, content, secretMode})
	}
	return versions, nil
}

// SaveKubernetesKeys adds a version, which is protected like the CA key. It replaces none.
func (s *Store) SaveKubernetesKeys(ctx context.Context, cluster string, content []byte) error {
	return s.locked(ctx, func(d directory) error {
		folder, at := path.Join(kubernetesDir, cluster), s.now().UTC()
		for _, name := range slices.Concat(d.versions(folder), d.versions(folder+"/*")) {
			// The clock of another workstation may be ahead.
			if earlier, err := time.Parse(versionFormat, strings.TrimSuffix(path.Base(name), ".key")); err == nil && at.Before(earlier.Add(time.Second)) {
				at = earlier.Add(time.Second)
			}
		}
		return s.writeVersion(d, path.Join(folder, at.Format(versionFormat)+".key"), content)
	})
}

func (d directory) versions(folder string) []string {
	names := d.matching(folder + "/[0-9]*Z.key")
	slices.Sort(names)
	return names
}

// allVersions lists those of every cluster.
func (d directory) allVersions() []string {
	return slices.Concat(d.versions(kubernetesDir+"/*"), d.versions(kubernetesDir+"/*/*"))
}

func isVersion(name string) bool { return strings.HasPrefix(name, kubernetesDir+"/") }
