package adoption

import (
	"context"
	"fmt"

	"muster/provision/base/scratch"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore"
	"muster/provision/inventory/serverflag"
	"muster/provision/snapshot"
)

// newData describes what the new members will count for their quota.
func (a examination) newData() converge.NewData {
	data := converge.NewData{Hosts: a.Hosts, Serves: true}
	for _, view := range a.Observer.Roster.Views {
		data.Size = max(data.Size, view.DBSize)
	}
	if a.Hosts[0].Server.Binary == "" {
		data.InUse = func(ctx context.Context, _ bool) (int64, error) {
			size, err := a.measureForMusterd(ctx)
			if err != nil {
				a.Report(engine.Warning, "preflight", "", fmt.Sprintf("the size in musterd is unknown (%v), so the largest possible one counts", err))
				return converge.MostGrowth * data.Size, nil
			}
			return size, nil
		}
		return data
	}
	// Another etcd counts the same file, so only a lower quota is a change for the worse.
	data.InUse = func(context.Context, bool) (int64, error) { return data.Size, nil }
	data.Hosts = a.Only(func(h *engine.Host) bool {
		old := a.olds[h.Name]
		return old != nil && uint64(serverflag.Quota(h.Server.Flags)) < uint64(serverflag.Quota(old.Flags)) // a negative quota is none
	})
	return data
}

// measureForMusterd reads a snapshot, because musterd counts long keys with small values more than twice as high as etcd.
func (a examination) measureForMusterd(ctx context.Context) (int64, error) {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-try-")
	if err != nil {
		return 0, err
	}
	defer remove()
	saved, err := a.Members.Save(ctx, snapshot.Place{Dir: dir, File: "measured.db"})
	if err != nil {
		return 0, err
	}
	return restore.MusterdSize(saved.Path, 0)
}
