package archive_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/archive"
	"muster/kvserver/hint"
	"muster/kvserver/report"
	"muster/kvserver/test/support/randomtest"
)

// whole returns the snapshots that the location has completely, the oldest first.
func (s *senders) whole() (all []report.Stored) {
	was := s.store.fault.Swap(healthy)
	defer s.store.fault.Store(was)
	spans, err := archive.History(s.t.Context(), s.open())
	check(s.t, err)
	for _, span := range spans {
		all = append(all, span.Stored()...)
	}
	return all
}

// attempt runs the hosts that have not sent their snapshot at once, as systemd does every 30 seconds.
func (s *senders) attempt(due map[int]time.Time, f fault) {
	ctx, giveUp := context.WithCancel(s.t.Context())
	defer giveUp()
	s.store.fault.Store(f)
	s.store.onHang.Store(&giveUp) // in the place of the minute that a sender waits
	var all sync.WaitGroup
	for host, at := range due {
		all.Go(func() { s.sendWith(ctx, host, at) })
	}
	all.Wait()
	for host := range due {
		if s.last[host].Error == "" {
			delete(due, host)
		}
	}
	s.clock.Advance(30 * time.Second)
}

func TestSendersOutlastAnyStore(t *testing.T) {
	t.Parallel()
	// A minute counts as working if the store accepts new objects.
	working := []fault{healthy, refusesRewrites, refusesDeletes, writeOnce}
	broken := []fault{refusesKeys, refusesWrites, hangs, full, leavesEmpty, leavesHalf, losesObjects}
	seed := randomtest.Seed(t)
	random, s := rand.New(rand.NewPCG(seed, 0)), newSenders(t)
	var newest []report.Stored
	for period := range 10 {
		s.clock.Advance(2 * time.Hour)
		s.revision++
		due := map[int]time.Time{}
		for _, host := range random.Perm(3)[:1+random.IntN(3)] {
			due[host] = s.clock.Now().Add(-time.Duration(random.IntN(60)) * time.Second)
		}
		var minutes []fault
		for range random.IntN(3) {
			minutes = append(minutes, broken[random.IntN(len(broken))])
		}
		works := random.IntN(4) > 0
		if works {
			minutes = append(minutes, working[random.IntN(len(working))])
		}
		for _, f := range minutes {
			s.attempt(due, f)
			s.attempt(due, f)
		}
		at, all := fmt.Sprintf("seed %d, period %d with %q", seed, period, minutes), s.whole()
		if works && (len(due) > 0 || len(all) == 0 || all[len(all)-1].Revision != s.revision) {
			t.Fatalf("%s: the location has %+v; the results are %+v", at, all, s.last)
		}
		// What has dropped out of the newest three may go. The others must still be there.
		newest = slices.DeleteFunc(newest, func(old report.Stored) bool { return slices.Contains(all, old) })
		if len(newest) > 0 && (len(all) < 3 || !newest[len(newest)-1].Time.Before(all[len(all)-3].Time)) {
			t.Fatalf("%s: %+v was among the newest three of %+v", at, newest, all)
		}
		newest = slices.Clone(all[max(0, len(all)-3):])
	}
	if all := s.whole(); len(all) > 0 {
		s.store.fault.Store(healthy)
		s.restores(archive.Point{}, all[len(all)-1].Revision)
	}
}

func TestFullBucketFreesItself(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	for range 5 {
		s.period(0)
	}
	s.store.fault.Store(full)
	s.clock.Advance(24 * time.Hour)
	s.period(0)
	s.expect("c1.1: 3 up to 15")
}

func TestBucketThatReplacesNothing(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	s.store.fault.Store(writeOnce)
	for range 6 {
		s.period(0)
	}
	s.expect("c1.1: 6 up to 16")
	if sent := s.last[0]; sent.Error != "" || !strings.HasPrefix(sent.Warning, "delete ") {
		t.Errorf("the result is %+v", sent)
	}
}

func TestFailedUploadsBackOff(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	at := s.clock.Now()
	s.store.fault.Store(refusesKeys)
	if sent := s.send(0, at); sent.Error == "" || !sent.RetryAt.IsZero() {
		t.Fatalf("a failure before the upload: %+v", sent)
	}
	s.store.fault.Store(refusesSnapshot)
	for _, seconds := range []int{30, 60, 120, 240, 480, 960, 1920, 3600, 3600} {
		sent := s.send(0, at)
		if failed := sent.RetryAt.Add(-time.Duration(seconds) * time.Second); failed.Before(sent.At) || failed.After(time.Now()) {
			t.Fatalf("the back-off is not %d s: %+v", seconds, sent)
		}
	}
	s.store.fault.Store(healthy)
	waiting, requests := s.last[0], s.store.requests.Load()
	if sent := s.sendNow(t.Context(), 0, at); sent != waiting || s.store.requests.Load() != requests {
		t.Fatalf("an attempt during the back-off: %+v", sent)
	}

	s.last[1] = waiting
	s.last[1].RetryAt = time.Now().Add(24 * time.Hour)
	if sent := s.sendNow(t.Context(), 1, at); sent.Error != "" {
		t.Errorf("the back-off of a clock that was wrong: %+v", sent)
	}
	s.revision++
	if sent := s.sendNow(t.Context(), 0, at.Add(time.Hour)); sent.Own == "" || sent.FailedUploads != 0 || !sent.RetryAt.IsZero() {
		t.Errorf("the next snapshot: %+v", sent)
	}
}

func TestArchivedSnapshotNamesItsStorageClass(t *testing.T) {
	t.Parallel()
	s := newSenders(t)
	s.period(0)
	s.store.fault.Store(archived)
	_, err := archive.Point{}.Save(t.Context(), s.open(), filepath.Join(t.TempDir(), "state.db"), nil)
	if !strings.Contains(hint.Of(err), "archive storage class") {
		t.Errorf("%v\nhint: %s", err, hint.Of(err))
	}
}
