package archive_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"

	"muster/kvserver/archive"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// senders are the hosts of an etcd.
type senders struct {
	t        *testing.T
	place    archive.Place
	clock    *clockwork.FakeClock
	store    *faultyStore
	cluster  string
	revision int64
	last     [3]report.Sent
}

func newSenders(t *testing.T) *senders {
	clock := clockwork.NewFakeClockAt(time.Now().Add(-30 * 24 * time.Hour).Truncate(time.Second))
	store := newFaultyStore(t, clock)
	return &senders{t: t, place: store.place, clock: clock, store: store, cluster: "c1", revision: 10}
}

func snapshotAt(revision int64) []byte {
	content := bytes.Repeat(fmt.Append(nil, revision, " "), 1000)
	sum := sha256.Sum256(content)
	return append(content, sum[:]...)
}

// period lets an hour pass, with one write, and then runs some hosts one after the other.
func (s *senders) period(hosts ...int) {
	s.clock.Advance(time.Hour)
	s.revision++
	for _, host := range hosts {
		s.send(host, s.clock.Now().Add(time.Duration(host)*time.Second))
	}
}

func (s *senders) send(host int, at time.Time) report.Sent {
	return s.sendWith(s.t.Context(), host, at)
}

// sendWith is an attempt after any back-off.
func (s *senders) sendWith(ctx context.Context, host int, at time.Time) report.Sent {
	s.last[host].RetryAt = time.Time{}
	return s.sendNow(ctx, host, at)
}

func (s *senders) sendNow(ctx context.Context, host int, at time.Time) report.Sent {
	sender := archive.Sender{
		Place: s.place, Keep: 4 * time.Hour, Window: 10 * time.Minute, Progress: func() {},
		Revision: func(context.Context) (int64, error) { return s.revision, nil },
	}
	content := snapshotAt(s.revision)
	s.last[host] = sender.Send(ctx, archive.Scheduled{
		ClusterID: s.cluster, MemberID: fmt.Sprint(host), Time: at, Revision: s.revision,
		Size: int64(len(content)), Content: bytes.NewReader(content),
	}, s.last[host])
	return s.last[host]
}

func (s *senders) open() archive.Store {
	store, err := s.place.Open()
	check(s.t, err)
	return store
}

// expect compares the histories with lines such as "c1.1: 3 up to 13".
func (s *senders) expect(want ...string) {
	s.t.Helper()
	spans, err := archive.History(s.t.Context(), s.open())
	check(s.t, err)
	var got []string
	for _, span := range spans {
		got = append(got, fmt.Sprintf("%s: %d up to %d", span.History, span.Snapshots, span.Revision))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("the location has %q, want %q; the results are %+v", got, want, s.last)
	}
}

func (s *senders) restores(p archive.Point, revision int64) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "state.db")
	state, err := p.Save(s.t.Context(), s.open(), file, nil)
	check(s.t, err)
	content, err := os.ReadFile(file)
	check(s.t, err)
	if state.Revision != revision || !bytes.Equal(content, snapshotAt(revision)) {
		s.t.Fatalf("got %+v, want the snapshot of revision %d", state, revision)
	}
}

func TestOneHostSendsInEachPeriod(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	s.period(0, 1, 2)
	s.period(1, 2)
	second := s.clock.Now()
	s.period(0)
	s.expect("c1.1: 3 up to 13")
	s.restores(archive.Point{}, 13)
	s.restores(archive.Point{At: second.Add(59 * time.Minute)}, 12)

	s.revision++
	if sent := s.send(1, s.clock.Now().Add(time.Minute)); sent.Own != "" || sent.Revision != 13 {
		t.Errorf("a host that is a minute late has the result %+v", sent)
	}
	s.send(0, s.clock.Now().Add(time.Minute)) // an operator starts the service again
	s.expect("c1.1: 4 up to 14")
}

func TestRetentionOfSentSnapshots(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	for range 7 {
		s.period(0)
	}
	s.expect("c1.1: 5 up to 17")

	s.revision++
	s.send(1, s.clock.Now().Add(20*24*time.Hour)) // its clock is wrong
	s.expect("c1.1: 6 up to 18")

	s.revision = 1 // the cluster is created again, with the same ID
	for range 4 {
		s.period(0)
	}
	s.clock.Advance(24 * time.Hour)
	s.period(0)
	s.expect("c1.1: 6 up to 18", "c1.2: 3 up to 6")

	s.cluster = "c"
	s.period(0)
	s.expect("c.1: 1 up to 7", "c1.1: 6 up to 18", "c1.2: 3 up to 6")
}

func TestFailedUploadIsNoBackup(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{down, refusesWrites, refusesSnapshot, refusesKeys, full, leavesEmpty, leavesHalf, losesObjects} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newSenders(t)
			s.period(0)
			first := s.clock.Now()
			s.store.fault.Store(f)
			s.period(0)
			if sent := s.last[0]; sent.Error == "" || !sent.Newest.Equal(first) {
				t.Errorf("the result is %+v, want an error and the time %v", sent, first)
			}
			s.store.fault.Store(healthy)
			s.restores(archive.Point{}, 11)
			s.period(0)
			s.expect("c1.1: 2 up to 13")
		})
	}
}

func TestDamagedSnapshotNamesTheOneBefore(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	s.place = archive.Place{URL: t.TempDir()}
	s.period(0)
	first := s.clock.Now()
	s.period(0)
	file := filepath.Join(s.place.URL, s.last[0].Own)
	damaged := snapshotAt(12)
	damaged[7]++
	check(t, os.WriteFile(file, damaged, 0o600))
	_, err := archive.Point{}.Save(t.Context(), s.open(), filepath.Join(t.TempDir(), "state.db"), nil)
	if want := "--at " + first.UTC().Format(time.RFC3339); err == nil || !strings.Contains(hint.Of(err), want) {
		t.Fatalf("got %v with the hint %q, want %s", err, hint.Of(err), want)
	}

	check(t, os.Truncate(file, 100)) // a copy of the directory was interrupted
	s.expect("c1.1: 1 up to 11")
}
