package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/test/support/randomtest"
)

// After random changes, a compaction frees what OldVersions has announced.
func TestOldVersions(t *testing.T) {
	random, store := randomtest.New(t), openStore(t, vfs.NewMem())
	defer func() { closeStore(t, store) }()
	operation := func() string {
		if random.IntN(4) == 0 {
			return fmt.Sprintf("del k%d k%d", random.IntN(10), random.IntN(10))
		}
		return fmt.Sprintf("put k%d %s", random.IntN(10), strings.Repeat("v", 1+random.IntN(2*blobValue)))
	}
	for round := range 5 {
		var announced, measured int64
		for range 3 {
			for range 20 {
				change(t, store, operation()+";"+operation())
			}
			var err error
			if measured, err = store.OldVersions(t.Context(), measured, func(_, bytes int64) { announced += bytes }); err != nil {
				t.Fatal(err)
			}
		}
		// A deletion at the compacted revision would stay, so a new key comes last.
		change(t, store, fmt.Sprintf("put new%d v", round), fmt.Sprint("compact ", measured+1))
		before := store.InUse()
		if purge(t, store, 1000); before-store.InUse() != announced || announced == 0 {
			t.Fatalf("%d bytes were announced, and %d freed", announced, before-store.InUse())
		}
		if err := store.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}
