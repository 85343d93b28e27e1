package archive_test

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"
	"github.com/johannesboyne/gofakes3"
	"github.com/jonboulle/clockwork"
	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/test/support/inprocess"
)

var seeds = flag.Uint64("archive.seeds", 3, "number of seeds for TestCompleteMeansRestorable")

const (
	day   = 24 * time.Hour
	reach = 2 * day
	// checkPause is the time between two checks of a small backup.
	checkPause = 6 * time.Second
)

// wrongClock differs from the true time.
type wrongClock struct {
	clockwork.Clock
	by time.Duration
}

func (c *wrongClock) Now() time.Time { return c.Clock.Now().Add(c.by) }

// datedSource gives the entries of a member the times of a simulated clock.
type datedSource struct {
	archive.Source
	times map[uint64]time.Time
}

func (s datedSource) Committed(after uint64, bytes int) ([]*raft.Log, error) {
	logs, err := s.Source.Committed(after, bytes)
	for _, l := range logs {
		if at, dated := s.times[l.Index]; dated {
			l.AppendedAt = at
		}
	}
	return logs, err
}

type testLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *testLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

// simulation is one member whose backup runs interval by interval, in simulated time.
type simulation struct {
	*testing.T
	truth  *clockwork.FakeClock
	clock  *wrongClock
	store  *faultyStore
	source datedSource
	client *clientv3.Client
	model  map[string]string
	writes int
	// every and keep, unless 0, are the settings of the next leader.
	every, keep    time.Duration
	daily, monthly int
	// stall, unless 0, is how long a round of the next leader may make no progress.
	stall time.Duration
	log   testLog
	key   *age.X25519Identity      // nil without encryption
	list  age.Recipient            // unless nil, in the place of key
	role  *objectstore.Environment // nil with a credentials file
	step  func(context.Context) error
}

func newSimulation(t *testing.T) *simulation { return newSimulationSince(t, 365*day) }

func newSimulationSince(t *testing.T, ago time.Duration) *simulation {
	t.Parallel()
	servers, client := start(t, func(*kvserver.Config) {}, filepath.Join(t.TempDir(), "data"))
	s := &simulation{T: t, truth: clockwork.NewFakeClockAt(time.Now().Add(-ago)), client: client, model: map[string]string{}}
	s.clock, s.store = &wrongClock{Clock: s.truth}, newFaultyStore(t, s.truth)
	s.source = datedSource{leader(t, servers).Replica(), map[uint64]time.Time{}}
	s.elect()
	return s
}

// elect continues with a leader that knows only what is in the store.
func (s *simulation) elect() {
	config := archive.Config{
		Place: s.store.place, Source: s.source, Export: etcdsnap.Write, Every: cmp.Or(s.every, time.Second), Keep: cmp.Or(s.keep, reach), Clock: s.clock,
		KeepDaily: s.daily, KeepMonthly: s.monthly,
		Metrics: archive.NewMetrics(prometheus.NewRegistry()), Logger: slog.New(slog.NewTextHandler(io.MultiWriter(s.Output(), &s.log), nil)),
	}
	if s.key != nil {
		config.Recipient = s.key.Recipient()
	}
	if s.list != nil {
		config.Recipient = s.list
	}
	writer, err := archive.NewWriter(config)
	check(s.T, err)
	if s.role != nil {
		place := objectstore.BucketConfig(s.store.place)
		place.Credentials = ""
		store, err := s.role.OpenBucket(place)
		check(s.T, err)
		writer.Use(store)
	}
	writer.StallAfter(cmp.Or(s.stall, time.Minute))
	step, resign := writer.Steps()
	s.step = step
	s.Cleanup(resign)
	s.write() // as the mark of a real election
}

func (s *simulation) newRecipient() {
	var err error
	s.key, err = age.GenerateX25519Identity()
	check(s.T, err)
	s.elect()
}

func (s *simulation) write() {
	s.writes++
	s.truth.Advance(time.Second)
	key, value := fmt.Sprint("k", s.writes%23), fmt.Sprint(s.writes)
	_, err := s.client.Put(s.Context(), key, value)
	check(s.T, err)
	s.model[key], s.source.times[s.source.Machine().Position().Index] = value, s.clock.Now()
}

// run lets time pass, with a write and an interval of the backup after each pause.
func (s *simulation) run(intervals int, pause time.Duration) {
	s.Helper()
	for range intervals {
		s.truth.Advance(pause)
		s.write()
		check(s.T, s.step(s.Context()))
	}
}

func (s *simulation) restore(at time.Time) (map[string]string, error) {
	store, err := s.store.place.Open()
	check(s.T, err)
	var identities []age.Identity
	if s.key != nil {
		identities = append(identities, s.key)
	}
	file := filepath.Join(s.TempDir(), "state.db")
	if _, err := (archive.Point{At: at}).Save(s.Context(), store, file, identities); err != nil {
		return nil, err
	}
	all, err := inprocess.ReadSnapshot(s.Context(), file, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	got := map[string]string{}
	for _, kv := range all.GetKvs() {
		got[string(kv.Key)] = string(kv.Value)
	}
	return got, err
}

func (s *simulation) mustRestore(at time.Time, want map[string]string) {
	s.Helper()
	if got, err := s.restore(at); err != nil || !maps.Equal(got, want) {
		for _, o := range s.store.find("") {
			s.Log(o.Key, o.Size)
		}
		s.Fatalf("the state at %v is %v (%v), want %v", at, got, err, want)
	}
}

func (s *simulation) mustHave(n int, text string) {
	s.Helper()
	if got := len(s.store.find(text)); got != n {
		s.Fatalf("%d objects named %s, want %d", got, text, n)
	}
}

// disturb changes the store, its objects, the clock or the leader.
func (s *simulation) disturb(random *rand.Rand) string {
	objects := s.store.find([]string{"/log-", "/snapshot-", "/head"}[random.IntN(3)])
	switch n := random.IntN(18); {
	case n < 4 || n > 15:
		f := faults[random.IntN(len(faults))]
		s.store.soundAnswers.Store(random.Int64N(5))
		s.store.fault.Store(f)
		return "the store " + string(f)
	case n == 4:
		s.clock.by = []time.Duration{0, 0, -30 * day, -time.Hour, 20 * time.Hour, 30 * day, 3650 * day}[random.IntN(7)]
		return fmt.Sprint("the clock is wrong by ", s.clock.by)
	case n == 5:
		s.elect()
		return "an election"
	case n == 6 && random.IntN(2) == 0:
		s.newRecipient()
		return "a new recipient"
	case n == 7 && len(objects) > 0:
		s.store.remove(objects[len(objects)-1].Key)
		return "deleted " + objects[len(objects)-1].Key
	case n == 8 && random.IntN(3) == 0:
		days := time.Duration(random.IntN(3)) * day
		for _, o := range s.store.find("") {
			if s.truth.Since(o.LastModified.Time) > days {
				s.store.remove(o.Key)
			}
		}
		return fmt.Sprint("objects expire after ", days)
	}
	s.store.fault.Store(healthy)
	return "the store is healthy"
}

func TestCompleteMeansRestorable(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s, random := newSimulation(t), rand.New(rand.NewPCG(seed, 0))
			if seed%2 == 1 {
				check(t, s.store.objects.SetVersioningConfiguration(bucket, gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}))
			}
			s.store.onDelete = func(name string, stored time.Time) {
				if strings.Contains(name, "/snapshot-") && s.truth.Since(stored) < reach {
					t.Errorf("%s was deleted after %v", name, s.truth.Since(stored))
				}
			}
			s.stall = 200 * time.Millisecond
			role := s.useRole(roleKinds[seed%3], 12*time.Hour) // three intervals
			for range 60 {
				role.down.Store(random.IntN(10) == 0)
				t.Log(s.disturb(random))
				s.truth.Advance(checkPause + time.Duration(random.Int64N(int64(8*time.Hour))))
				for range random.IntN(4) {
					s.write()
				}
				if s.step(t.Context()) == nil {
					// The leader has not met these faults, and a restore would wait a minute.
					s.store.fault.CompareAndSwap(stallsAnswer, healthy)
					s.store.fault.CompareAndSwap(withholdsAnswer, healthy)
					s.mustRestore(time.Time{}, s.model)
				}
			}
			if n := role.issued.Load(); n < 10 {
				t.Errorf("keys were issued %d times", n)
			}
			role.down.Store(false)
			s.store.fault.Store(healthy)
			for i := 0; s.step(t.Context()) != nil; i++ {
				if i > 32 {
					t.Fatal("the backup does not become complete in a healthy store")
				}
			}
			s.mustRestore(time.Time{}, s.model)
		})
	}
}

// The first checksums are in a page by now, and the last ones in the head.
func TestChangedObjectIsReplaced(t *testing.T) {
	s := newSimulation(t)
	s.newRecipient()
	s.run(70, time.Second)
	s.elect()
	s.store.change(s.store.find("/log-")[2].Key, func(b []byte) []byte { return b[:len(b)-1] })
	s.run(2, time.Second)
	s.mustHave(2, "/snapshot-")
	s.store.change(s.store.find("/snapshot-")[1].Key, flipBit)
	s.run(1, checkPause)
	s.mustHave(2, "/unusable-")
	s.mustRestore(time.Time{}, s.model)
}

func TestOnlyANewRecipientStartsASnapshot(t *testing.T) {
	s := newSimulation(t)
	for i, change := range []func(){s.elect, s.newRecipient, s.newRecipient, func() { s.key = nil; s.elect() }} {
		change()
		s.run(1, time.Second)
		s.mustRestore(time.Time{}, s.model)
		s.elect()
		s.run(1, time.Second)
		s.mustHave(i+1, "/snapshot-")
	}
}

func TestEarlierStateNeedsNoLaterKey(t *testing.T) {
	s := newSimulation(t)
	s.run(2, time.Second)
	at, want := s.truth.Now().Add(time.Millisecond), maps.Clone(s.model)
	s.newRecipient()
	s.run(2, time.Second)
	s.key = nil
	s.mustRestore(at, want)
}

func TestRefusedDeleteOnlyDelaysPruning(t *testing.T) {
	s := newSimulation(t)
	s.store.fault.Store(refusesDeletes)
	s.run(8, day)
	s.run(10, time.Second)
	s.mustHave(8, "/snapshot-")
	s.store.fault.Store(healthy)
	s.run(1, day)
	s.run(1, time.Second)
	s.mustHave(4, "/snapshot-") // those of the reach, and one for a wrong clock
	s.mustRestore(time.Time{}, s.model)
}

func TestUnfinishedUploadsAreRemoved(t *testing.T) {
	s := newSimulation(t)
	s.store.fault.Store(leavesUploads)
	store, err := s.store.place.Open()
	check(t, err)
	if err := store.Put(t.Context(), "1/snapshot-1-1-1.db.zst", bytes.NewReader(make([]byte, objectstore.PartBytes))); err == nil || s.store.unfinishedUploads() == 0 {
		t.Fatalf("no upload is unfinished: %v", err)
	}
	s.store.fault.Store(healthy)
	s.run(1, time.Second)
	if n := s.store.unfinishedUploads(); n > 0 {
		t.Errorf("%d uploads are left", n)
	}
}

func TestWrongClockHidesNoState(t *testing.T) {
	for _, by := range []time.Duration{30 * day, 3650 * day, -30 * day} {
		t.Run(by.String(), func(t *testing.T) {
			s, states := newSimulation(t), map[time.Time]map[string]string{}
			for range 3 {
				s.clock.by = 0
				s.write()
				s.run(1, time.Hour)
				s.clock.by = by
				s.write() // in the same object as the next writes
				s.clock.by = 0
				s.write()
				states[s.truth.Now()] = maps.Clone(s.model)
				s.run(1, time.Hour)
				s.clock.by = by
				s.run(2, time.Minute)
			}
			for at, want := range states {
				s.mustRestore(at, want)
			}
			s.mustRestore(time.Time{}, s.model)
		})
	}
}
