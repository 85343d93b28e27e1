package provision

import (
	"testing"
	"time"

	"muster/provision/snapshot"
)

func TestNewestSnapshot(t *testing.T) {
	of := func(path, cluster string, revision, hour int64) []snapshot.Manifest {
		m := snapshot.Manifest{Path: path, Time: time.Unix(hour*3600, 0)}
		m.ClusterID, m.Revision = cluster, revision
		return []snapshot.Manifest{m}
	}
	for name, c := range map[string]struct {
		all  Backups
		want string
	}{
		"none":                         {Backups{}, ""},
		"only on a host":               {Backups{Scheduled: of("host", "a", 5, 1)}, "host"},
		"a host has later writes":      {Backups{Saved: of("here", "a", 4, 1), Scheduled: of("host", "a", 5, 2)}, "host"},
		"the same state off the hosts": {Backups{Saved: of("here", "a", 5, 1), Scheduled: of("host", "a", 5, 2)}, "here"},
		"a restore has replaced it":    {Backups{ClusterID: "b", Automatic: of("replaced", "a", 9, 3), Scheduled: of("host", "b", 5, 2)}, "host"},
		"only another history":         {Backups{ClusterID: "b", Saved: of("here", "a", 9, 3)}, ""},
	} {
		if got, err := c.all.NewestSnapshot(); got.Path != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: %q, %v", name, got.Path, err)
		}
	}
}
