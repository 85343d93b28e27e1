package mvcc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fill puts count keys with 1 KiB that cannot be compressed.
func fill(t *testing.T, s *Store, prefix string, count int) {
	t.Helper()
	fillWith(t, s, prefix, count, 1<<10)
}

func fillWith(t *testing.T, s *Store, prefix string, count, size int) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{})
	w := s.NewWriter()
	for i := range count {
		value := make([]byte, size)
		_, _ = random.Read(value)
		if err := w.Put(fmt.Appendf(nil, "%s%05d", prefix, i), value, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.EndTxn()
	if err := s.Commit(w); err != nil {
		t.Fatal(err)
	}
}

func purgeAll(t *testing.T, s *Store) {
	t.Helper()
	for done := false; !done; {
		var err error
		if done, err = s.ScrubStep(context.Background(), 1000); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReclaim deletes most of a store and demands the disk space back, with all
// that is left still there.
func TestReclaim(t *testing.T) {
	for _, c := range []struct {
		name    string
		reclaim func(*Store) error
	}{
		{"asked for", func(s *Store) error { return s.Reclaim(t.Context()) }},
		{"worthwhile", func(s *Store) error { return s.ReclaimWhenWorthwhile(t.Context()) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := openStore(t, vfs.NewMem())
			defer closeStore(t, s)
			s.slack = 1 << 20
			fill(t, s, "gone", 8000)
			fill(t, s, "kept", 1000)
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
			full := s.DiskUsage()
			change(t, s, "del gone gonf", "compact 4")
			purgeAll(t, s)
			if err := c.reclaim(s); err != nil {
				t.Fatal(err)
			}
			if left, most := s.DiskUsage(), s.InUse()*3/2; left > most {
				t.Errorf("the files took %d bytes, and %d after the deletion; %d bytes are in use", full, left, s.InUse())
			}
			if keys := keysIn(t, s); keys != 1000 {
				t.Errorf("%d keys are left, want 1000", keys)
			}
		})
	}
}

// TestReclaimOnlyWhenWorthwhile leaves a store alone that has little to give.
func TestReclaimOnlyWhenWorthwhile(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	s.slack = 1 << 20
	fill(t, s, "gone", 3000)
	fill(t, s, "kept", 6000)
	change(t, s, "del gone gonf", "compact 4")
	purgeAll(t, s)
	if err := s.ReclaimWhenWorthwhile(t.Context()); err != nil {
		t.Fatal(err)
	}
	if size := s.compactSize.Load(); size != 0 {
		t.Errorf("the files were rewritten for a third of their space; they take %d bytes", size)
	}
}

func keysIn(t *testing.T, s *Store) (keys int) {
	t.Helper()
	view := s.Pin()
	defer view.Close()
	if err := view.Visit(t.Context(), []byte{0}, []byte{0}, func(Record) (bool, error) {
		keys++
		return true, nil
	}); err != nil {
		t.Fatal(err)
	}
	return keys
}
