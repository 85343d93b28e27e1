package mvcc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/test/support/tier"
)

// TestPurgeContinuesAfterACrash copies the store while old versions are removed, between two commits of
// one step. In the copy, as after a crash, the removal must end with the same result.
func TestPurgeContinuesAfterACrash(t *testing.T) {
	tier.Slow(t)
	const keys, changes = 2 * ctxCheckInterval, 6000 // so that the step commits before a pause
	fs := vfs.NewMem()
	s := openStore(t, fs)
	defer closeStore(t, s)
	g := rand.New(rand.NewPCG(1, 2))
	for range changes {
		w := s.NewWriter()
		key := fmt.Appendf(nil, "key-%d", g.IntN(keys))
		var err error
		if g.IntN(4) == 0 {
			_, err = w.Delete(t.Context(), key, nil, nil)
		} else {
			err = w.Put(key, fmt.Append(nil, g.IntN(1000)), 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.EndTxn()
		if err := s.Commit(w); err != nil {
			t.Fatal(err)
		}
	}
	change(t, s, fmt.Sprint("compact ", s.Head().Current))
	if _, err := s.CompactionHashes(t.Context()); err != nil { // which pauses, too
		t.Fatal(err)
	}
	before := len(remaining(t, s))
	copied := before // the number of records in the copy
	ctx := WithPauses(t.Context(), func() {
		if copied != before {
			return
		}
		if copied = len(remaining(t, s)); copied == before { // the step still reads the history
			return
		}
		if err := s.Checkpoint("copy"); err != nil {
			t.Error(err)
		}
	})
	finishPurge(ctx, t, s)
	if copied == before || copied == len(remaining(t, s)) {
		t.Fatal("there was no pause in the middle of the purge")
	}
	crashed, err := Open("copy", Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, crashed)
	finishPurge(t.Context(), t, crashed)
	want, got := remaining(t, s), remaining(t, crashed)
	if !slices.Equal(got, want) || crashed.InUse() != s.InUse() {
		t.Errorf("%d records and %d bytes remain, want %d and %d", len(got), crashed.InUse(), len(want), s.InUse())
	}
}

func TestStepRemovesLaterVersionsOfItsKeys(t *testing.T) {
	for versions, want := range map[int]int{50: 0, purgeCommit + 50: purgeCommit + 42} {
		s := openStore(t, vfs.NewMem())
		for range versions {
			change(t, s, "put a 1")
		}
		change(t, s, "del a", "put b 1")
		change(t, s, fmt.Sprint("compact ", s.Head().Current))
		_, err := s.ScrubStep(t.Context(), 10)
		must(t, err)
		if left := len(remaining(t, s))/2 - 1; left != want {
			t.Errorf("a step leaves %d of %d versions, want %d", left, versions, want)
		}
		purge(t, s, 10)
		if left := remaining(t, s); len(left) != 2 {
			t.Errorf("the last step leaves %q", left)
		}
		closeStore(t, s)
	}
}

func TestRemovalThatIsFarBehindSkipsHashes(t *testing.T) {
	for removed, want := range map[int]int{0: 3, largeRound: 2} {
		s := openStore(t, vfs.NewMem())
		change(t, s, "put a 1", "put a 2", "put a 3", "put a 4", "compact 3")
		_, err := s.ScrubStep(t.Context(), 1)
		must(t, err)
		s.round.removed += removed
		change(t, s, "compact 4", "compact 5")
		purgeAll(t, s)
		if hashes, err := s.CompactionHashes(t.Context()); err != nil || len(hashes) != want || hashes[want-1].Revision != 5 {
			t.Errorf("after %d versions the hashes are %+v, %v; want %d", removed, hashes, err, want)
		}
		closeStore(t, s)
	}
}

func finishPurge(ctx context.Context, t *testing.T, s *Store) {
	t.Helper()
	for done := false; !done; {
		var err error
		if done, err = s.ScrubStep(ctx, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
}

// remaining returns the versions and the history of a store.
func remaining(t *testing.T, s *Store) (records []string) {
	t.Helper()
	it, err := s.db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for valid := it.First(); valid; valid = it.Next() {
		if first := it.Key()[0]; first == versionPrefix || first == historyPrefix {
			records = append(records, fmt.Sprintf("%q %q", it.Key(), it.Value()))
		}
	}
	return records
}

func BenchmarkPurge(b *testing.B) {
	const keys, rounds = 100_000, 2
	s, err := Open(b.TempDir(), Options{})
	must(b, err)
	defer closeStore(b, s)
	putScattered(b, s, keys, 256)
	for b.Loop() {
		b.StopTimer()
		for range rounds {
			putScattered(b, s, keys, 256)
		}
		w := s.NewWriter()
		must(b, w.Compact(s.Head().Current))
		must(b, s.Commit(w))
		b.StartTimer()
		for done := false; !done; {
			done, err = s.ScrubStep(b.Context(), 20_000)
			must(b, err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/keys/rounds, "ns/version")
}

// putScattered writes keys whose names are not in the order of their revisions, a hundred at a time.
func putScattered(t testing.TB, s *Store, keys, size int) {
	t.Helper()
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
	for first := 0; first < keys; first += 100 {
		w := s.NewWriter()
		for i := first; i < min(first+100, keys); i++ {
			_, _ = random.Read(value[:size/3])
			must(t, w.Put(fmt.Appendf(nil, "/registry/pods/%016x", uint64(i)*0x9e3779b97f4a7c15), value, 0))
		}
		w.EndTxn()
		must(t, s.Commit(w))
	}
}
