package provision

import (
	"context"

	"muster/pki"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
)

// KubeadmEndpoints returns the URLs for etcd.external in kubeadm's ClusterConfiguration.
func KubeadmEndpoints(cluster *inventory.Cluster) []string { return kube.Endpoints(cluster) }

// EncryptionFile is the name of the EncryptionConfiguration among the files of SavedKeys.
const EncryptionFile = kubekeys.Encryption

// ErrNoSavedKeys is wrapped if Apply has not saved the keys of Kubernetes.
var ErrNoSavedKeys = kubekeys.ErrNone

// SavedKeys returns the keys of Kubernetes that a new control plane needs, from the certificate directory.
func SavedKeys(cluster *inventory.Cluster, store *pki.Store) ([]pki.File, error) {
	saved, err := kubekeys.Load(store, cluster)
	if err != nil {
		return nil, err
	}
	return saved.Files()
}

// SavedKeysWarning says why Kubernetes may misread an earlier backup with the files of SavedKeys; "" if it does not.
func SavedKeysWarning(files []pki.File) string {
	for _, f := range files {
		if f.Name == EncryptionFile {
			return kubekeys.EqualNames(f.Content)
		}
	}
	return ""
}

// MissingKey is an encryption key or a KMS provider that values of a snapshot need. Its JSON form is stable.
type MissingKey = kubekeys.Need

// UnsavedKeys returns what the certificate directory lacks to decrypt a snapshot, and a sentence that says so.
func UnsavedKeys(ctx context.Context, cluster *inventory.Cluster, store *pki.Store, file string) (missing []MissingKey, text string, err error) {
	missing, err = kubekeys.Unsaved(ctx, store, cluster, file)
	return missing, kubekeys.UnsavedText(cluster, missing), err
}
