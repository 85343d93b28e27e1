package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestTablesAreSeparate checks that no table has both versions or history and other records: it would overlap all
// versions of later keys, or the whole history.
func TestTablesAreSeparate(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	const flushes, keys = 3, 100
	for flush := range flushes {
		change(t, s, "put k v") // the same key again
		for i := range keys {
			change(t, s, fmt.Sprintf("put key-%d-%03d value", flush, i))
		}
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	levels, err := s.db.SSTables()
	if err != nil {
		t.Fatal(err)
	}
	tables := map[byte]int{}
	for _, level := range levels {
		for _, table := range level {
			first, last := table.Smallest.UserKey, table.Largest.UserKey
			tables[first[0]]++
			if first[0] != last[0] && first[0] <= historyPrefix && (first[0] != sumPrefix || last[0] != metaPrefix) {
				t.Errorf("a table has keys from %q to %q", first, last)
			}
		}
	}
	if tables[versionPrefix] == 0 || tables[historyPrefix] == 0 { // a compaction may have merged those of the flushes
		t.Errorf("%d tables of versions and %d of the history", tables[versionPrefix], tables[historyPrefix])
	}
}

// TestValuesOfOldVersions checks that only large values of old versions are stored apart.
func TestValuesOfOldVersions(t *testing.T) {
	for _, size := range []int{200, 2000} {
		s := openStore(t, vfs.NewMem())
		for range 10 {
			change(t, s, "put key "+strings.Repeat("v", size))
		}
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		levels, err := s.db.SSTables(pebble.WithProperties())
		if err != nil {
			t.Fatal(err)
		}
		apart := uint64(0)
		for _, level := range levels {
			for _, table := range level {
				apart += table.Properties.NumValuesInValueBlocks
			}
		}
		if (apart > 0) != (size > largeVersion) {
			t.Errorf("%d values of %d bytes are stored apart", apart, size)
		}
		closeStore(t, s)
	}
}
