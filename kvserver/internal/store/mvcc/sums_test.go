package mvcc

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// loseSums removes some consecutive pages, as if an earlier release had written their revisions.
func loseSums(t testing.TB, s *Store, first, last int64) {
	t.Helper()
	must(t, s.db.DeleteRange(sumPageKey(Revision{Main: first}), sumPageKey(Revision{Main: last + 1}), pebble.NoSync))
}

func reopen(t testing.TB, s *Store, fs vfs.FS) *Store {
	t.Helper()
	must(t, s.Flush())
	closeStore(t, s)
	return openStore(t, fs)
}

func storedSums(t testing.TB, s *Store) (all []versionSum) {
	t.Helper()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{sumPrefix}, UpperBound: []byte{sumPrefix + 1}})
	must(t, err)
	for valid := it.First(); valid; valid = it.Next() {
		all, err = decodeSumPage(all, it.Value())
		must(t, err)
	}
	must(t, it.Close())
	for i := 1; i < len(all); i++ {
		if compareRevisions(all[i-1].rev, all[i].rev) >= 0 {
			t.Fatalf("the pages overlap at %v", all[i].rev)
		}
	}
	return all
}

func TestHashReadsOnlyValuesWithoutSums(t *testing.T) {
	const keys = 1000
	var reads atomic.Int64
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".blob") {
			reads.Add(1)
		}
		return nil
	}))
	s := openStore(t, fs)
	defer func() { closeStore(t, s) }()
	fillWith(t, s, "k", keys, 2*blobValue)
	must(t, s.Flush())
	want, err := s.HashAt(t.Context(), 0)
	if must(t, err); reads.Load() > 0 {
		t.Errorf("the hash has read blob files %d times", reads.Load())
	}
	for _, c := range []struct {
		name        string
		lose        bool
		least, most int64
	}{
		{"after a stop", false, 1, keys / 3},
		{"after the next stop", false, 0, 0},
		{"of an earlier release", true, keys, 2 * keys},
		{"after that", false, 0, 0},
	} {
		if c.lose {
			loseSums(t, s, 1, want.Revision)
		}
		s = reopen(t, s, fs)
		reads.Store(0)
		got, err := s.HashAt(t.Context(), 0)
		if n := reads.Load(); err != nil || got != want || n < c.least || n > c.most {
			t.Errorf("%s: the hash is %+v, %v after %d reads, want %+v after %d to %d", c.name, got, err, n, want, c.least, c.most)
		}
	}
}

func TestSumsOfPurgedVersionsAreRemoved(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	fillWith(t, s, "stays", 10, 10)
	for range 20 {
		fillWith(t, s, "k", 500, 10)
	}
	before := len(storedSums(t, s))
	change(t, s, fmt.Sprint("compact ", s.Head().Current))
	purgeAll(t, s)
	if after := len(storedSums(t, s)); before < 9000 || after > 2*510 {
		t.Errorf("%d sums of 10010 versions, and %d of 510", before, after)
	}
}

func TestSmallRemovalsOfSumsAddUp(t *testing.T) {
	// With few keys, most versions are purged before their page is stored.
	for _, keys := range []int{5, 600} {
		s := openStore(t, vfs.NewMem())
		for i := range 5000 {
			change(t, s, fmt.Sprintf("put k%d v", i%keys))
			if i%10 == 0 {
				change(t, s, fmt.Sprint("compact ", s.Head().Current))
				purgeAll(t, s)
			}
		}
		if sums, counted := len(storedSums(t, s)), len(s.sumUpkeep.lost); sums > 3*keys || counted > 2 {
			t.Errorf("%d keys have left %d sums, and counts for %d pages", keys, sums, counted)
		}
		closeStore(t, s)
	}
}

// etcdutl leaves such a put each time that it raises the revision.
func TestOnlyTheLastBumpIsKept(t *testing.T) {
	hashOf := func(bumps ...int64) KVHash {
		s := openStore(t, vfs.NewMem())
		defer closeStore(t, s)
		l, err := s.NewLoader()
		must(t, err)
		for _, rev := range bumps {
			must(t, l.Add(Change{Rev: Revision{Main: rev}}))
		}
		must(t, l.Add(Change{Rev: Revision{Main: 30}, Key: []byte("a"), Record: Record{Key: []byte("a"), CreateRevision: 30, ModRevision: 30, Version: 1}.append(nil)}))
		must(t, l.Finish(20))
		must(t, verifyAll(t.Context(), s))
		h, err := s.HashAt(t.Context(), 0)
		must(t, err)
		return h
	}
	if both, last, none := hashOf(10, 20), hashOf(20), hashOf(); both != last || last == none {
		t.Errorf("the hash is %x with two bumps, %x with the last one, and %x with none", both.Hash, last.Hash, none.Hash)
	}
}

func verifyAll(ctx context.Context, s *Store) error {
	for {
		if done, err := s.VerifyStep(ctx, time.Unix(1000, 0)); done || err != nil {
			return err
		}
	}
}

func TestVerificationFindsWhatTheHashCannot(t *testing.T) {
	key := func(name string, main int64) []byte {
		return appendSuffix(appendPrefix(nil, []byte(name)), Revision{Main: main})
	}
	record := func(name, value string, main int64) []byte {
		return Record{Key: []byte(name), Value: []byte(value), CreateRevision: main, ModRevision: main, Version: 1}.append(nil)
	}
	large := strings.Repeat("v", blobValue)
	for name, c := range map[string]struct {
		key, value []byte
		inSnapshot bool
	}{
		"a small value":           {key("small", 2), record("small", "2", 2), true},
		"a large value":           {key("large", 3), record("large", large[1:]+"w", 3), true},
		"a missing version":       {key("small", 2), nil, true},
		"a missing deletion":      {key("gone", 5), nil, false},
		"a deletion with a value": {key("gone", 5), record("gone", "1", 5), false},
		"a version of no change":  {key("zombie", 1), record("zombie", "1", 1), false},
		"a version of other key":  {key("zombie", 2), record("zombie", "1", 2), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, vfs.NewMem())
			defer closeStore(t, s)
			change(t, s, "put small 1", "put large "+large, "put gone 1", "del gone")
			fillWith(t, s, "k", 3*verifyRecords, 10)
			must(t, verifyAll(t.Context(), s))
			if c.value == nil {
				must(t, s.db.Delete(c.key, pebble.NoSync))
			} else {
				must(t, s.db.Set(c.key, c.value, pebble.NoSync))
			}
			for range 2 {
				if err := verifyAll(t.Context(), s); !errors.Is(err, ErrDamaged) {
					t.Errorf("the pass ends with %v", err)
				}
			}
			view := s.Pin()
			if err := view.Changes(t.Context(), func(Change) error { return nil }); errors.Is(err, ErrDamaged) != c.inSnapshot {
				t.Errorf("a snapshot ends with %v", err)
			}
			must(t, view.Close())
		})
	}
}

func TestVerificationContinuesAndEnds(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, fs)
	defer func() { closeStore(t, s) }()
	fillWith(t, s, "k", 3*verifyRecords, 10)
	ended := time.Unix(1000, 0)
	for steps, done := 0, false; !done; steps++ {
		if steps > 20 || !s.Verified().IsZero() {
			t.Fatalf("after %d steps the last pass has ended at %v", steps, s.Verified())
		}
		var err error
		done, err = s.VerifyStep(t.Context(), ended)
		must(t, err)
		fillWith(t, s, "a", 2*verifyRecords/(1+9*min(1, steps/4)), 10) // at first faster than the pass
		s = reopen(t, s, fs)
	}
	if !s.Verified().Equal(ended) {
		t.Errorf("the pass has ended at %v, want %v", s.Verified(), ended)
	}
}

func TestChangesEndWithTheirCaller(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	fillWith(t, s, "k", 20*partChanges, 10)
	view := s.Pin()
	defer func() { must(t, view.Close()) }()
	enough := errors.New("enough")
	if err := view.Changes(t.Context(), func(Change) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("after an error of the caller: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := view.Changes(ctx, func(Change) error { cancel(); return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end of the context: %v", err)
	}
}

func TestChangesBesideWritesOnTwoProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	fillWith(t, s, "k", 10*partChanges, 10)
	view := s.Pin()
	defer func() { must(t, view.Close()) }()
	count := 0
	must(t, view.Changes(t.Context(), func(Change) error {
		if count++; count%partChanges == 0 {
			fillWith(t, s, "k", 1, 20)
		}
		return nil
	}))
	if count != 10*partChanges {
		t.Errorf("the view has %d changes, want %d", count, 10*partChanges)
	}
}
