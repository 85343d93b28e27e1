package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/test/support/wait"
)

// All members keep what the store lacks, and delete it when the store has it.
func TestElectionDuringAnOutageLeavesNoGap(t *testing.T) {
	t.Parallel()
	s3 := newFaultyStore(t, clockwork.NewRealClock())
	store, err := s3.place.Open()
	check(t, err)
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive.Place, c.Archive.Every = s3.place, 100*time.Millisecond
		c.SnapshotCount, c.SnapshotCatchUpEntries = 20, 64
	}, t.TempDir(), t.TempDir(), t.TempDir())
	write := func(keys int) {
		for i := range keys {
			wait.NoError(t, "a write", func() error { _, err := client.Put(t.Context(), fmt.Sprint(i), "v"); return err })
		}
	}
	awaitArchived(t, store, servers)
	s3.fault.Store(down)
	write(50)
	during, want := time.Now(), contents(t, client)
	write(400)
	former := leader(t, servers)
	next := servers[(slices.Index(servers, former)+1)%len(servers)]
	check(t, former.Replica().MoveLeader(t.Context(), next.Replica().Member()))
	s3.fault.Store(healthy)
	awaitArchived(t, store, servers)
	if again, _ := restored(t, store, during); contents(t, again) != want {
		t.Error("the state during the outage differs")
	}
	for _, server := range servers {
		wait.Eventually(t, "the log to be truncated", func() bool {
			write(5)
			_, err := server.Replica().Committed(400, 1)
			return err != nil
		})
	}
}

func TestProbeNamesTheFix(t *testing.T) {
	t.Parallel()
	s3 := newFaultyStore(t, clockwork.NewRealClock())
	untrusted, otherBucket := s3.place, s3.place
	untrusted.CA, otherBucket.URL = "", "s3://other"
	for _, c := range []struct {
		place archive.Place
		fault fault
		want  string
	}{
		{s3.place, healthy, "{   false}"},
		{s3.place, refusesDeletes, "{  delete a probe object"},
		{s3.place, losesObjects, "{read a probe object"},
		{s3.place, emptyOnce, "{   false}"},
		{s3.place, emptyObjects, "its content has changed"},
		{s3.place, emptyLists, "{list a probe object"},
		{s3.place, refusesWrites, "bucket policy"},
		{untrusted, healthy, "backup.ca"},
		{otherBucket, healthy, "create the bucket"},
	} {
		s3.fault.Store(c.fault)
		if got := fmt.Sprint(c.place.Probe(t.Context())); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.fault, got, c.want)
		}
	}
}
