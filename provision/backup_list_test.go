package provision

import (
	"strings"
	"testing"

	"muster/provision/internal/catalog"
	"muster/provision/snapshot"
)

func TestNewestSnapshotSaysWhyThereIsNone(t *testing.T) {
	other := catalog.OfSnapshot(snapshot.Manifest{Path: "s.db", Origin: snapshot.Origin{ClusterID: "a"}})
	for want, entries := range map[string][]catalog.Entry{"there is no backup": nil, "another timeline": {other}} {
		_, err := backupsOf(catalog.Catalog{}.With(catalog.Local, entries, nil), catalog.Cluster{ID: "b"}).NewestSnapshot()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
