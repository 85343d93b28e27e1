package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/inventory"
)

// ScheduledSnapshots returns the snapshots that the timers of the hosts have saved, the newest first.
// Their paths have the form HOST:PATH. The error names the hosts that could not be read, and comes with
// the snapshots of the others.
func ScheduledSnapshots(ctx context.Context, cluster *inventory.Cluster, o Options) ([]AutomaticSnapshot, error) {
	all := []AutomaticSnapshot{}
	if cluster.Backup == nil || cluster.Backup.Schedule == "" {
		return all, nil
	}
	o = o.withDefaults()
	s, err := beginWithoutKeys("backup", cluster, o)
	if err != nil {
		return all, err
	}
	defer finish(s, o)
	failed := reach(ctx, s.Run)
	for i, h := range s.Hosts {
		found := collector.ReadScheduled(ctx, cluster, collector.TargetHost(h))
		failed[i] = cmp.Or(failed[i], found.Err())
		for _, m := range found.Value {
			all = append(all, AutomaticSnapshot{Path: m.Place, Time: m.Time, Size: m.Size, Revision: m.Revision, Keys: m.Keys})
		}
	}
	slices.SortStableFunc(all, func(a, b AutomaticSnapshot) int { return b.Time.Compare(a.Time) })
	return all, errors.Join(failed...)
}

// FetchSnapshot copies a snapshot and its manifest from a host to the backups of the cluster on the
// workstation, and returns the path of the copy.
func FetchSnapshot(ctx context.Context, cluster *inventory.Cluster, o Options, host, file string) (string, error) {
	at := slices.IndexFunc(cluster.Hosts, func(h inventory.Host) bool { return h.Name == host })
	if at < 0 {
		return "", hint.Add(fmt.Errorf("%s:%s is no file on this workstation, and the inventory has no host %s", host, file, host), "pass a snapshot that muster backup list shows")
	}
	o = o.withDefaults()
	s, err := beginWithoutKeys("backup", cluster, o)
	if err != nil {
		return "", err
	}
	defer finish(s, o)
	if err := engine.Connect(ctx, s.Hosts[at]); err != nil {
		return "", err
	}
	return datasource.FetchScheduled(ctx, s.Hosts[at], file, s.Members.BackupDir("scheduled"))
}
