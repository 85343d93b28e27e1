package archive_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/jonboulle/clockwork"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/hint"
	"muster/kvserver/report"
	"muster/kvserver/test/support/wait"
)

// failUploads runs intervals in which the store has a fault, and heals it.
func (s *simulation) failUploads(f fault) {
	s.Helper()
	s.store.fault.Store(f)
	for range 3 {
		s.write()
		if s.step(s.Context()) == nil {
			s.Fatalf("the backup is complete while the store %s", f)
		}
	}
	s.store.fault.Store(healthy)
}

func withFullStores(t *testing.T, test func(*simulation, fault)) {
	t.Parallel()
	for _, f := range []fault{leavesEmpty, leavesHalf} {
		for _, encrypted := range []bool{false, true} {
			t.Run(fmt.Sprint(f, ", encrypted ", encrypted), func(t *testing.T) {
				s := newSimulation(t)
				if encrypted {
					s.newRecipient()
				}
				s.run(3, 0)
				test(s, f)
			})
		}
	}
}

func TestFailedUploadsLoseNoState(t *testing.T) {
	withFullStores(t, func(s *simulation, f fault) {
		for _, meanwhile := range []func(){func() {}, s.write, s.elect} {
			s.failUploads(f)
			at, want := s.truth.Now(), maps.Clone(s.model)
			meanwhile()
			check(s.T, s.step(s.Context()))
			s.mustRestore(time.Time{}, s.model)
			s.mustRestore(at, want)
		}
	})
}

func TestRestoreNamesTheNewestReadableState(t *testing.T) {
	withFullStores(t, func(s *simulation, f fault) {
		last, want := s.truth.Now(), maps.Clone(s.model)
		s.failUploads(f)
		_, err := s.restore(time.Time{})
		named := regexp.MustCompile(`^pass --at (\S+) `).FindStringSubmatch(hint.Of(err))
		if named == nil || named[1] != last.UTC().Format(time.RFC3339Nano) || !strings.Contains(err.Error(), "/log-") {
			s.Fatalf("%v; hint: %s; want the time %v", err, hint.Of(err), last)
		}
		s.mustRestore(last, want)

		store, err := s.store.place.Open()
		check(s.T, err)
		var identities []age.Identity
		if s.key != nil {
			identities = append(identities, s.key)
		}
		keys := []archive.Followed{{Key: []byte("k1")}}
		changes, err := archive.Point{}.Changes(s.Context(), store, keys, nil, filepath.Join(s.TempDir(), "work"), identities)
		if err != nil || !changes.Keys[0].To.Equal(last) || !strings.Contains(changes.Keys[0].Stopped, "/log-") {
			s.Errorf("the changes of a key: %+v, %v", changes, err)
		}
		if s.key != nil && f == leavesHalf { // only the key tells it from the last object of a killed leader
			return
		}
		if spans, err := archive.History(s.Context(), store); err != nil || len(spans) != 1 || !spans[0].To.Equal(last) {
			s.Errorf("the list has %+v, %v; want the end %v", spans, err, last)
		}
	})
}

func TestRestorePassesOverAnUnreadableSnapshot(t *testing.T) {
	withFullStores(t, func(s *simulation, f fault) {
		s.run(1, day)
		s.run(2, 0)
		spoil := func(content []byte) []byte { return content[:map[fault]int{leavesHalf: len(content) / 2}[f]] }
		s.mustHave(2, "/snapshot-")
		s.store.change(s.store.find("/snapshot-")[1].Key, spoil)
		s.mustRestore(time.Time{}, s.model)
		s.store.change(s.store.find("/snapshot-")[0].Key, spoil)
		if _, err := s.restore(time.Time{}); err == nil || !strings.Contains(err.Error(), "no snapshot that can be read") {
			s.Errorf("without a snapshot: %v", err)
		}
	})
}

func TestHalfASnapshotReplacesNothing(t *testing.T) {
	s := newSimulation(t)
	s.newRecipient()
	s.run(1, 0)
	first, want := s.truth.Now(), maps.Clone(s.model)
	for range 6 {
		s.run(1, day)
		s.run(1, 0)
		if all := s.store.find("/snapshot-"); len(all) > 2 { // the leader would repair the newest one
			s.store.change(all[len(all)-2].Key, func(content []byte) []byte { return content[:len(content)/2] })
		}
	}
	s.mustRestore(first, want)
}

func TestPartOfASnapshotIsDeleted(t *testing.T) {
	s := newSimulation(t)
	s.run(1, 0)
	s.truth.Advance(day)
	s.store.fault.Store(leavesHalf)
	check(t, s.step(t.Context())) // no change is unsent
	s.mustHave(1, "/snapshot-")
}

func TestLostAnswerNeedsNoOverwriting(t *testing.T) {
	s := newSimulation(t)
	s.newRecipient()
	s.run(1, 0)
	s.failUploads(losesAnswers)
	s.store.fault.Store(refusesRewrites)
	check(t, s.step(t.Context()))
	s.mustRestore(time.Time{}, s.model)
}

func TestNewLeaderNeedsNoRightToRead(t *testing.T) {
	s := newSimulation(t)
	s.run(2, 0)
	s.failUploads(leavesEmpty)
	s.store.fault.Store(refusesReads)
	s.elect()
	s.run(2, 0)
	s.store.fault.Store(healthy)
	s.mustRestore(time.Time{}, s.model)
}

// Each request of a new leader's round meets each fault.
func TestBrokenAnswerDelaysNoInterval(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{cutsAnswer, stallsAnswer, withholdsAnswer} {
		t.Run(string(f), func(t *testing.T) {
			s := newSimulation(t)
			s.run(2, 0)
			s.stall = time.Second
			for sound := range int64(7) {
				s.elect()
				s.store.soundAnswers.Store(sound)
				s.store.fault.Store(f)
				var err error
				wait.Closed(t, "the end of the interval", wait.Background(func() { err = s.step(t.Context()) }))
				if s.store.fault.Swap(healthy) != healthy {
					t.Fatalf("a round has only %d requests", sound)
				}
				check(t, err)
				s.mustRestore(time.Time{}, s.model)
			}
			s.mustHave(1, "/snapshot-")
			if f != cutsAnswer && !s.log.has("is stuck") {
				t.Error("the log does not say that a round was stuck")
			}
		})
	}
}

func TestRestoreRepeatsABrokenAnswer(t *testing.T) {
	s := newSimulation(t)
	s.newRecipient()
	s.run(2, 0)
	for sound := range int64(5) { // two lists, the head, the snapshot, the log
		s.store.soundAnswers.Store(sound)
		s.store.fault.Store(cutsAnswer)
		s.mustRestore(time.Time{}, s.model)
	}
}

// The interval is longer than the test, so a new leader must not wait for it.
func TestConditionHasTheErrorOfTheStore(t *testing.T) {
	t.Parallel()
	s3 := newFaultyStore(t, clockwork.NewRealClock())
	s3.fault.Store(refusesKeys)
	servers, _ := start(t, func(c *kvserver.Config) { c.Archive.Place, c.Archive.Every = s3.place, time.Hour }, t.TempDir())
	var condition report.Condition
	wait.Eventually(t, "the error", func() bool {
		answer, err := http.Get("http://" + servers[0].ClientAddrs()[0].String() + report.ConditionPath)
		check(t, err)
		defer answer.Body.Close()
		check(t, json.NewDecoder(answer.Body).Decode(&condition))
		return condition.BackupError != ""
	})
	if !strings.Contains(condition.BackupError, "ExpiredToken") || !strings.Contains(condition.BackupHint, "new keys") {
		t.Errorf("%s; hint: %s", condition.BackupError, condition.BackupHint)
	}
}
