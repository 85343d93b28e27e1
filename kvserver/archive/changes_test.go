package archive_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
	"muster/kvserver/archive"
)

// The state at the time of each change has the revision of that change.
func TestChangesOfAKey(t *testing.T) {
	t.Parallel()
	place := archive.Place{URL: t.TempDir()}
	store, err := place.Open()
	check(t, err)
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour}
	}, filepath.Join(t.TempDir(), "data"))
	awaitArchived(t, store, servers) // the first snapshot
	ctx := t.Context()
	lease, err := client.Grant(ctx, 3600)
	check(t, err)
	for _, op := range []clientv3.Op{
		clientv3.OpPut("/a/key", "1"), clientv3.OpPut("/a/key2", "other"), clientv3.OpPut("/a/key", "2"),
		clientv3.OpDelete("/a/", clientv3.WithPrefix()), clientv3.OpPut("/a/key", "3", clientv3.WithLease(lease.ID)),
	} {
		_, err := client.Do(ctx, op)
		check(t, err)
	}
	revoked, err := client.Revoke(ctx, lease.ID)
	check(t, err)
	_, err = client.Compact(ctx, revoked.Header.Revision)
	check(t, err)
	awaitArchived(t, store, servers)

	keys := []archive.Followed{{Key: []byte("/a/key"), Related: regexp.MustCompile("2$")}}
	segment, err := archive.Point{}.Changes(ctx, store, keys, regexp.MustCompile("2$"), filepath.Join(t.TempDir(), "work"), nil)
	check(t, err)
	if !slices.Equal(segment.Names, []string{"/a/key2"}) || segment.Earlier {
		t.Errorf("the segment is %+v", segment)
	}
	spans := segment.Keys
	if c := spans[0].Changes; c[0].Related.LastCreation.IsZero() || c[1].Related != (archive.Activity{}) || !c[2].Related.FirstDeletion.Equal(c[2].Time) {
		t.Errorf("the related key: %+v", c)
	}
	var got []string
	for _, c := range spans[0].Changes {
		got = append(got, c.Kind+string(c.Value))
		state, err := (archive.Point{At: c.Time}).Save(ctx, store, filepath.Join(t.TempDir(), "state.db"), nil)
		if err != nil || state.Revision != c.Revision {
			t.Errorf("the state at the time of revision %d: %+v, %v", c.Revision, state, err)
		}
	}
	if want := []string{"created1", "changed2", "deleted", "created3", "deleted"}; len(spans) != 1 || !slices.Equal(got, want) {
		t.Errorf("%d spans with %v, want one with %v", len(spans), got, want)
	}
}
