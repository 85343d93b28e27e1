package replica

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/test/support/crashdisk"
	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/tier"
)

var everyCrash = flag.Bool("replica.every-crash", false, "try each kind of crash at each crash point, not one kind at some points")

var crashSeed = flag.Uint64("replica.seed", 0, "repeat the random choices of an earlier run; 0 makes others")

func seededRandom(t *testing.T) *rand.Rand {
	seed := *crashSeed
	if seed == 0 {
		seed = randomtest.Seed(t)
	}
	t.Logf("-replica.seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// recordedFiles has the raft log on the recorder's file system.
type recordedFiles struct{ *crashdisk.Recorder }

func (f recordedFiles) ListDir(dir string) ([]string, error) {
	names, err := f.List(dir)
	slices.Sort(names)
	return names, err
}

func (f recordedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.Recorder.Create(filepath.Join(dir, name), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = file.WriteAt([]byte{0}, int64(size)-1)
	}
	return &recordedSegment{File: file, files: f, dir: dir}, err
}

func (f recordedFiles) Delete(dir, name string) error {
	if err := f.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return f.SyncDir(dir)
}

func (f recordedFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.Open(filepath.Join(dir, name))
}

func (f recordedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	path := filepath.Join(dir, name)
	if _, err := f.Stat(path); err != nil {
		return nil, err
	}
	return f.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
}

func (f recordedFiles) SyncDir(dir string) error {
	opened, err := f.OpenDir(dir)
	if err != nil {
		return err
	}
	defer opened.Close()
	return opened.Sync()
}

func (f recordedFiles) SegmentList() types.MetaStore {
	return &recordedList{List: raftlog.OSFiles().SegmentList().(raftlog.List), recorder: f.Recorder}
}

// recordedList has every transaction of the database recorded before the next.
type recordedList struct {
	raftlog.List
	recorder *crashdisk.Recorder
	mu       sync.Mutex
}

func (l *recordedList) record(commit func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := commit()
	l.recorder.Len()
	return err
}

func (l *recordedList) CommitState(state types.PersistentState) error {
	return l.record(func() error { return l.List.CommitState(state) })
}

func (l *recordedList) SetTogether(values map[string][]byte) error {
	return l.record(func() error { return l.List.SetTogether(values) })
}

// recordedSegment syncs its directory with its first sync, as raft-wal's does.
type recordedSegment struct {
	vfs.File
	files  recordedFiles
	dir    string
	synced bool
}

func (s *recordedSegment) Sync() error {
	if err := s.File.Sync(); err != nil || s.synced {
		return err
	}
	s.synced = true
	return s.files.SyncDir(s.dir)
}

// record has the files of a member recorded. The member must be a new one.
func record(t *testing.T, config *Config) *crashdisk.Recorder {
	t.Helper()
	root := filepath.Dir(config.Dir)
	recorder := crashdisk.New(root)
	recorder.Watch(filepath.Join(config.Dir, "log", metadb.FileName))
	config.disk, config.files = recorder, recordedFiles{recorder}
	return recorder
}

// kindsAt are the crashes to try at a crash point.
func kindsAt(point int) []crashdisk.Crash {
	kinds := []crashdisk.Crash{crashdisk.Kill, crashdisk.PowerLoss, crashdisk.PartialLoss}
	if *everyCrash {
		return kinds
	}
	if point%5 != 0 {
		return nil
	}
	return kinds[point%len(kinds):][:1]
}

// A member that is stopped by a crash at any moment of its life starts again
// with every write that it has acknowledged.
func TestEveryCrashPoint(t *testing.T) {
	testlog.SmallSegments(t)
	c := newCluster(t, 1, func(config *Config) {
		config.SnapshotEntries, config.TrailingEntries = 60, 1
		config.Logger = slog.New(slog.DiscardHandler)
	})
	recorder := record(t, &c.members[0].config)
	type acknowledged struct {
		at         int // recorded changes when the client had its answer
		key, value string
	}
	var writes []acknowledged
	c.start(0)
	c.awaitReady(0)
	for i := range 150 {
		key, value := fmt.Sprint("k", i%40), fmt.Sprint(i, strings.Repeat("x", 300))
		c.put(0, key, value)
		writes = append(writes, acknowledged{recorder.Len(), key, value})
	}
	c.stop(0)

	random := seededRandom(t)
	config := c.members[0].config
	config.disk, config.files = nil, nil
	points, crashes, next := 0, 0, 0
	expected := map[string]string{}
	for replay := recorder.Replay(); replay.Next(); {
		for ; next < len(writes) && writes[next].at <= replay.At(); next++ {
			expected[writes[next].key] = writes[next].value
		}
		points++
		for _, kind := range kindsAt(replay.At()) {
			crashes++
			var unanswered *acknowledged
			if next < len(writes) {
				unanswered = &writes[next]
			}
			dir := t.TempDir()
			if err := replay.Write(dir, kind, random); err != nil {
				t.Fatal(err)
			}
			at := fmt.Sprintf("%v at crash point %d", kind, replay.At())
			c.members[0].config = config
			c.members[0].config.Dir = filepath.Join(dir, "m0")
			if err := c.tryStart(0); err != nil {
				t.Fatalf("%s: %v", at, err)
			}
			c.awaitReady(0)
			for key, want := range expected {
				got := c.members[0].value(key)
				if got != want && (unanswered == nil || key != unanswered.key || got != unanswered.value) {
					t.Errorf("%s: %s is %.5q, acknowledged was %.5q", at, key, got, want)
				}
			}
			c.put(0, "after", at)
			c.stop(0)
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
			if t.Failed() {
				return
			}
		}
	}
	t.Logf("%d crash points, %d crashes", points, crashes)
}

// The log of a follower loses its end when a new leader has other entries, and
// its start after a snapshot. Whatever happens meanwhile, it has what it has
// confirmed.
func TestEveryCrashPointOfTheLog(t *testing.T) {
	tier.Slow(t)
	testlog.SmallSegments(t)
	random := seededRandom(t)
	logger := hashicorpLogger("log", slog.New(slog.DiscardHandler))
	fail := func(err error) { t.Errorf("the log fails: %v", err) }
	type moment struct {
		at          int
		first, last uint64
		terms       map[uint64]uint64 // by index
		term        uint64
	}
	root := t.TempDir()
	recorder := crashdisk.New(root)
	recorder.Watch(filepath.Join(root, metadb.FileName))
	log, err := raftlog.Open(root, recordedFiles{recorder}, logger, fail)
	if err != nil {
		t.Fatal(err)
	}
	now := moment{first: 1, terms: map[uint64]uint64{}}
	moments := []moment{now}
	var began []moment // what a change under way may have made of the moment before
	for range 250 {
		now.terms = maps.Clone(now.terms)
		switch kept := now.last + 1 - now.first; {
		case kept > 10 && random.IntN(12) == 0: // a new leader
			now.term++
			err = log.SetUint64(raftTermKey, now.term)
			began = append(began, now)
			moments = append(moments, now)
			moments[len(moments)-1].at = recorder.Len()
			removed := uint64(random.IntN(9) + 1)
			if err == nil {
				err = log.DeleteRange(now.last-removed+1, now.last)
			}
			now.last -= removed
		case kept > 40 && random.IntN(5) == 0: // a snapshot
			now.first += kept / 2
			err = log.DeleteRange(now.first-kept/2, now.first-1)
		default:
			var entries []*raft.Log
			for range random.IntN(4) + 1 {
				now.last++
				now.terms[now.last] = now.term
				entries = append(entries, logEntry(now.last, now.term))
			}
			err = log.StoreLogs(entries)
		}
		if err != nil {
			t.Fatal(err)
		}
		began = append(began, now)
		now.at = recorder.Len()
		moments = append(moments, now)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}

	points, crashes, next := 0, 0, 0
	for replay := recorder.Replay(); replay.Next(); {
		for next+1 < len(moments) && moments[next+1].at <= replay.At() {
			next++
		}
		points++
		known := moments[next]
		after := known
		if next < len(began) {
			after = began[next]
		}
		for _, kind := range kindsAt(replay.At()) {
			crashes++
			dir := t.TempDir()
			if err := replay.Write(dir, kind, random); err != nil {
				t.Fatal(err)
			}
			at := fmt.Sprintf("%v at crash point %d", kind, replay.At())
			log, err := raftlog.Open(dir, nil, logger, fail)
			if err != nil {
				t.Fatalf("%s: %v", at, err)
			}
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if last < min(known.last, after.last) || last > max(known.last, after.last) || last > 0 && first != known.first && first != after.first {
				t.Fatalf("%s: the log has %d to %d, confirmed were %d to %d, under way was %d to %d", at, first, last, known.first, known.last, after.first, after.last)
			}
			for index := first; index <= last && index > 0; index++ {
				var entry raft.Log
				if err := log.GetLog(index, &entry); err != nil || entry.Term != known.terms[index] && entry.Term != after.terms[index] {
					t.Fatalf("%s: entry %d is of term %d (%v), confirmed was %d", at, index, entry.Term, err, known.terms[index])
				}
			}
			if term, err := log.GetUint64(raftTermKey); err != nil || term != known.term && term != after.term {
				t.Fatalf("%s: the term is %d (%v), confirmed was %d", at, term, err, known.term)
			}
			for range 3 {
				last++
				if err := log.StoreLog(logEntry(last, known.term+1)); err != nil {
					t.Fatalf("%s: write entry %d: %v", at, last, err)
				}
			}
			if err := log.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("%d crash points, %d crashes", points, crashes)
}

func logEntry(index, term uint64) *raft.Log {
	return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte(strings.Repeat("x", int(index*37%900)))}
}
