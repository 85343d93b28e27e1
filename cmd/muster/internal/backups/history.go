package backups

import (
	"context"
	"errors"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/maintenance/keyhistory"
)

// KeyChanges reads the changes of a key from the continuous backup: from the time of the source on,
// or else back to its last deletion or edit.
func (s Source) KeyChanges(
	ctx context.Context, cluster *inventory.Cluster, o provision.Options, key, etcdPrefix string,
) (*keyhistory.KeyChanges, error) {
	want, err := s.request(cluster)
	if errors.Is(err, errNoArchive) {
		err = usage.Error(err, "pass the location of a continuous backup, or compare two snapshots with muster backup diff --keys")
	}
	if err == nil {
		err = s.CheckPast()
	}
	if err != nil {
		return nil, err
	}
	return keyhistory.Read(ctx, cluster, o, want, key, etcdPrefix)
}
