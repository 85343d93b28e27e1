package archive_test

import (
	"strings"
	"testing"
	"time"

	"muster/kvserver/archive"
)

// removeAll deletes the objects whose names have one of the texts.
func (s *faultyStore) removeAll(texts ...string) {
	for _, text := range texts {
		for _, o := range s.find(text) {
			s.remove(o.Key)
		}
	}
}

// remainsIn returns the one span of a location from which nothing can be restored.
func remainsIn(t *testing.T, place archive.Place) archive.Span {
	t.Helper()
	store, err := place.Open()
	check(t, err)
	if spans, err := archive.History(t.Context(), store); err != nil || len(spans) > 0 {
		t.Fatalf("these can be restored: %+v, %v", spans, err)
	}
	spans, err := archive.HistoryWithRemains(t.Context(), store)
	if err != nil || len(spans) != 1 || !spans[0].Remains || spans[0].To.IsZero() || len(spans[0].Stored()) > 0 {
		t.Fatalf("the location has %+v, %v", spans, err)
	}
	return spans[0]
}

func TestSeriesWithoutSnapshotShowsItsCluster(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		lose        func(*faultyStore)
		hasRevision bool
		restore     string
	}{
		"the snapshot is deleted": {func(s *faultyStore) { s.removeAll("/snapshot-") }, true, "has lost its snapshots"},
		"only the head is left":   {func(s *faultyStore) { s.removeAll("/snapshot-", "/log-") }, true, "has lost its snapshots"},
		"only changes are left":   {func(s *faultyStore) { s.removeAll("/snapshot-", "/head") }, false, "has lost its snapshots"},
		"the snapshot is empty": {
			func(s *faultyStore) { s.change(s.find("/snapshot-")[0].Key, func([]byte) []byte { return nil }) },
			true, "no snapshot that can be read",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSimulation(t)
			s.run(3, 0)
			store, err := s.store.place.Open()
			check(t, err)
			whole, err := archive.HistoryWithRemains(t.Context(), store)
			if err != nil || len(whole) != 1 || whole[0].Remains {
				t.Fatalf("the sound backup has %+v, %v", whole, err)
			}
			row.lose(s.store)
			if got := remainsIn(t, s.store.place); got.History != whole[0].History || (got.Revision == whole[0].Revision) != row.hasRevision {
				t.Errorf("the remains are %+v, of %+v", got, whole[0])
			}
			if _, err := s.restore(time.Time{}); err == nil || !strings.Contains(err.Error(), row.restore) {
				t.Errorf("a restore: %v", err)
			}
		})
	}
}

func TestRemainsOfAnEtcdCountUntilALaterBackup(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	s.period(0)
	s.store.removeAll("/snapshot-")
	if got := remainsIn(t, s.place); got.Cluster != "c1" || got.Revision != s.revision {
		t.Errorf("the remains are %+v", got)
	}
	s.cluster = "c2"
	s.period(0)
	if spans, err := archive.HistoryWithRemains(t.Context(), s.open()); err != nil || len(spans) != 1 || spans[0].Cluster != "c2" {
		t.Errorf("beside a later cluster: %+v, %v", spans, err)
	}
}
