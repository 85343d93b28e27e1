package archive_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/wait"
)

// single starts one member again and again, always with the same cluster ID and backup place.
type single struct {
	*testing.T
	place     archive.Place
	store     archive.Store
	dir, peer string
	server    *kvserver.Server
	client    *clientv3.Client
}

func newSingle(t *testing.T) *single {
	s := &single{T: t, place: archive.Place{URL: t.TempDir()}, dir: filepath.Join(t.TempDir(), "data"), peer: "http://" + loopback.Address(t)}
	var err error
	s.store, err = s.place.Open()
	check(t, err)
	return s
}

func (s *single) start() {
	servers, client := start(s.T, func(c *kvserver.Config) {
		c.InitialAdvertisePeerURLs, c.InitialCluster = []string{s.peer}, c.Name+"="+s.peer
		c.Archive = kvserver.Archive{Place: s.place, Every: 20 * time.Millisecond, Keep: time.Hour}
	}, s.dir)
	s.server, s.client = servers[0], client
}

// write writes keys, and waits until the archive has that many spans, the last one with them.
func (s *single) write(prefix string, keys, spans int) []archive.Span {
	s.Helper()
	for i := range keys {
		_, err := s.client.Put(s.Context(), fmt.Sprint(prefix, i), "v")
		check(s.T, err)
	}
	var all []archive.Span
	wait.Eventually(s.T, fmt.Sprintf("%d spans", spans), func() bool {
		var err error
		all, err = archive.History(s.Context(), s.store)
		check(s.T, err)
		m := s.server.Replica().Machine()
		return len(all) == spans && all[spans-1].Index == m.Position().Index && all[spans-1].Revision == m.Revision()
	})
	return all
}

func (s *single) mustRestoreThePresent() {
	s.Helper()
	again, _ := restored(s.T, s.store, time.Time{})
	if got, want := contents(s.T, again), contents(s.T, s.client); got != want {
		s.Errorf("restored\n%s\nwant\n%s", got, want)
	}
}

// The second life passes the index at which the first has ended, in the same term.
func TestClusterThatIsCreatedAgainBeginsAHistory(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	s.write("first", 2, 1)
	check(t, s.server.Close())
	check(t, os.RemoveAll(s.dir))
	s.start()
	spans := s.write("second", 20, 2)
	if a, b := spans[0], spans[1]; a.Cluster != b.Cluster || a.History == b.History || a.Origin == b.Origin {
		t.Errorf("spans %+v", spans)
	}
	s.mustRestoreThePresent()
	if got := metric(t, s.server, "muster_backup_missing_revisions"); got != 0 {
		t.Errorf("%v revisions are missing", got)
	}
}

func TestClusterThatWasSetBackReportsIt(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	s.write("common", 2, 1)
	check(t, s.server.Close())
	check(t, os.CopyFS(s.dir+".old", os.DirFS(s.dir)))
	s.start()
	s.write("lost", 5, 1)
	check(t, s.server.Close())
	check(t, os.RemoveAll(s.dir))
	check(t, os.Rename(s.dir+".old", s.dir))
	s.start()
	spans := s.write("other", 20, 2)
	if got := metric(t, s.server, "muster_backup_missing_revisions"); got != 5 {
		t.Errorf("%v revisions are missing, want 5", got)
	}
	s.mustRestoreThePresent()
	state, err := archive.Point{History: spans[0].History}.Save(t.Context(), s.store, filepath.Join(t.TempDir(), "lost.db"), nil)
	if err != nil || state.Revision != 8 {
		t.Errorf("the first history: %+v, %v", state, err)
	}
}

// The leader was killed between a log and its head.
func TestSetBackIsReportedWithALateHead(t *testing.T) {
	t.Parallel()
	for setBack, want := range map[bool]float64{true: 1, false: 0} {
		s := newSingle(t)
		s.start()
		head := filepath.Join(s.place.URL, s.write("common", 2, 1)[0].History, "head.json.zst")
		check(t, s.server.Close())
		late, err := os.ReadFile(head)
		check(t, err)
		check(t, os.CopyFS(s.dir+".old", os.DirFS(s.dir)))
		s.start()
		s.write("lost", 5, 1)
		check(t, s.server.Close())
		check(t, os.WriteFile(head, late, 0o600))
		if setBack {
			check(t, os.RemoveAll(s.dir))
			check(t, os.Rename(s.dir+".old", s.dir))
		}
		s.start()
		spans := s.write("other", 20, 1+int(want))
		state, err := archive.Point{History: spans[0].History}.Save(t.Context(), s.store, filepath.Join(t.TempDir(), "first.db"), nil)
		if err != nil || setBack && state.Revision != 8 {
			t.Errorf("the first history: %+v, %v", state, err)
		}
		if got := metric(t, s.server, "muster_backup_missing_revisions"); got != want {
			t.Errorf("set back: %v; %v revisions are missing, want %v", setBack, got, want)
		}
	}
}

func TestLeaderWritesAgainWhatHasVanished(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	s.write("a", 2, 1)
	for _, pattern := range []string{"log-*", "snapshot-*", "head.*"} {
		s.write(pattern, 2, 1)
		files, err := filepath.Glob(filepath.Join(s.place.URL, "*", pattern))
		check(t, err)
		check(t, os.Remove(files[0]))
		s.write("after", 1, 1)
	}
	s.mustRestoreThePresent()
}
