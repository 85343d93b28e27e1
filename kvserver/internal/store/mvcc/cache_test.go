package mvcc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// storeInFiles has 100 keys with 30 versions of 10 KB.
func storeInFiles(t *testing.T) *Store {
	s, err := Open(t.TempDir(), Options{CacheBytes: 64 << 20, MemTableBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeStore(t, s) })
	value := make([]byte, 10_000)
	random := rand.NewChaCha8([32]byte{})
	for range 30 {
		w := s.NewWriter()
		for i := range 100 {
			_, _ = random.Read(value) // never fails
			if err := w.Put(fmt.Append(nil, i), value, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.EndTxn()
		if err := s.Commit(w); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	return s
}

func readAllVersions(t *testing.T, s *Store) {
	view := s.Pin()
	must(t, errors.Join(view.Changes(t.Context(), func(Change) error { return nil }), view.Close()))
}

func TestScanKeepsTheCacheSmall(t *testing.T) {
	s := storeInFiles(t)
	for range 2 { // the limit ends with the first scan
		if _, err := s.HashKV(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		if size := s.cache.cache.Metrics().Size; size > scanCache {
			t.Errorf("the cache has %d bytes after a scan", size)
		}
	}
	// A hash reads no values. A scan that does can exceed the limit by a block in each shard of the cache.
	end := s.cache.beginScan()
	readAllVersions(t, s)
	end()
	if size := s.cache.cache.Metrics().Size; size > scanCache*5/4 {
		t.Errorf("the cache has %d bytes after a scan of the values", size)
	}
	if s.cache.scans != 0 {
		t.Errorf("%d scans have not ended", s.cache.scans)
	}
}

func TestRegularChecksDoNotEmptyTheCache(t *testing.T) {
	s := storeInFiles(t)
	for name, check := range map[string]func() error{
		"hash":         func() error { _, err := s.HashAt(t.Context(), 0); return err },
		"verification": func() error { _, err := s.VerifyStep(t.Context(), time.Now()); return err },
	} {
		readAllVersions(t, s)
		before := s.cache.cache.Metrics().Size
		for range 5 {
			must(t, check())
		}
		if after := s.cache.cache.Metrics().Size; after < before*3/4 {
			t.Errorf("the %s has left %d of %d bytes in the cache", name, after, before)
		}
	}
}
