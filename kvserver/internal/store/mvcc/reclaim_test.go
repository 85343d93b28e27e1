package mvcc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/test/support/wait"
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
	must(t, s.Flush())
	full := s.DiskUsage()
	change(t, s, "del gone gonf", "compact 4")
	purgeAll(t, s)
	if err := s.ReclaimWhenWorthwhile(t.Context()); err != nil {
		t.Fatal(err)
	}
	if size := s.DiskUsage(); size < full*9/10 {
		t.Errorf("the files were rewritten for a third of their space; they take %d bytes", size)
	}
}

// The space returns after a restart, and after an earlier Reclaim of the full store.
func TestReclaimWhateverCameBefore(t *testing.T) {
	for _, restart := range []bool{true, false} {
		fs := vfs.NewMem()
		s := openStore(t, fs)
		fillWith(t, s, "gone", 1000, 8<<10)
		must(t, s.Reclaim(t.Context()))
		if restart {
			closeStore(t, s)
			s = openStore(t, fs)
		}
		s.slack = 1 << 20
		full := s.DiskUsage()
		change(t, s, "del gone gonf", "put kept 1", "compact 4")
		purgeAll(t, s)
		must(t, s.ReclaimWhenWorthwhile(t.Context()))
		if left := s.DiskUsage(); full < 8000<<10 || left < 0 || left > s.slack {
			t.Errorf("restart %v: the files took %d bytes, and %d after the deletion", restart, full, left)
		}
		closeStore(t, s)
	}
}

// Pebble does not know these blobs, and so rewrites nothing. New values end the wait.
func TestReclaimEndsWithoutARewrite(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	fillWith(t, s, "a", 100, 4<<10)
	must(t, s.Flush())
	change(t, s, "del a00000 a00010", "put b 1", "compact 4")
	purgeAll(t, s)
	must(t, s.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
	ended := wait.Background(func() { new(blobs).reclaim(t.Context(), s.db, func() error { return nil }) })
	if wait.ClosesSoon(ended) {
		t.Fatal("reclaim did not wait for a tenth of the values")
	}
	fillWith(t, s, "c", 900, 4<<10)
	must(t, s.Flush())
	wait.Closed(t, "the end of reclaim", ended)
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
