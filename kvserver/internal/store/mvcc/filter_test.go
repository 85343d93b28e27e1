package mvcc

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func filterKey(i int) []byte { return fmt.Appendf(nil, "k%d", i) }

// putFilterKeys creates the keys from first to before end in one step.
func putFilterKeys(t *testing.T, s *Store, first, end int) {
	t.Helper()
	w := s.NewWriter()
	for i := first; i < end; i++ {
		if err := w.Put(filterKey(i), []byte("v"), 0); err != nil {
			t.Fatal(err)
		}
	}
	w.EndTxn()
	if err := s.Commit(w); err != nil {
		t.Fatal(err)
	}
}

// checkFilter verifies that the filter knows the first keys, and excludes most of the next ones.
func checkFilter(t *testing.T, s *Store, keys int) {
	t.Helper()
	excluded := 0
	for i := range keys {
		if s.filter.lacks(filterKey(i)) {
			t.Fatalf("%s exists, and the filter does not know it", filterKey(i))
		}
		if s.filter.lacks(filterKey(keys + i)) {
			excluded++
		}
	}
	if excluded < keys*9/10 {
		t.Errorf("the filter excludes %d of %d keys that do not exist", excluded, keys)
	}
}

// The filter knows the keys from before the store was opened, and those written since.
func TestFilterKnowsEveryKey(t *testing.T) {
	const keys = 1000
	fs := vfs.NewMem()
	s := openStore(t, fs)
	putFilterKeys(t, s, 0, keys/2)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	s = openStore(t, fs)
	defer closeStore(t, s)
	putFilterKeys(t, s, keys/2, keys)
	if s.filter.scan.Wait(); !s.filter.complete.Load() {
		t.Fatal("the filter is not complete")
	}
	checkFilter(t, s, keys)
}

func TestFilterGrowsWithTheStore(t *testing.T) {
	const words, step, keys = 256, 100, 30_000
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	s.filter.parts = []filterPart{make(filterPart, words)}
	for first := 0; first < keys; first += step {
		putFilterKeys(t, s, first, first+step)
	}
	checkFilter(t, s, keys)
}

func TestFilterDoesNotGrowWithDeletedKeys(t *testing.T) {
	const words, step, keys = 256, 100, 10_000
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	s.filter.parts = []filterPart{make(filterPart, words)}
	for first := 0; first < keys; first += step {
		putFilterKeys(t, s, first, first+step)
		w := s.NewWriter()
		if _, err := w.Delete(t.Context(), lowestKey, noUpperEnd, nil); err != nil {
			t.Fatal(err)
		}
		w.EndTxn()
		if err := s.Commit(w); err != nil {
			t.Fatal(err)
		}
	}
	if parts := len(s.filter.parts); parts != 1 {
		t.Errorf("the filter of a store that never had more than %d keys has %d parts", step, parts)
	}
}
