package mvcc

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Sorting and the removal of sums read no history, so they need pauses of their own.
func TestRemovalPausesInEachPhase(t *testing.T) {
	const keys = 10_000
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	putScattered(t, s, keys, 10)
	w := s.NewWriter()
	_, err := w.Delete(t.Context(), []byte{0}, []byte{0xff}, nil)
	must(t, err)
	w.EndTxn()
	must(t, s.Commit(w))
	change(t, s, "put a 1")
	rev := s.Head().Current
	change(t, s, fmt.Sprint("compact ", rev))

	var pauses int
	changes, _, err := s.readChanges(purgeState{target: rev}, keys, func() { pauses++ })
	must(t, err)
	if whileReading := len(changes)/ctxCheckInterval + 1; pauses <= whileReading {
		t.Error("the changes were sorted without a pause")
	}

	before, left := len(storedSums(t, s)), map[int]int{} // pauses by the number of sums
	finishPurge(WithPauses(t.Context(), func() {
		if s.purged.Load() == rev {
			left[len(storedSums(t, s))]++
		}
	}), t, s)
	if left[before] <= 1 { // one is for the first page
		t.Error("the purged versions were sorted without a pause")
	}
	if len(left) < 3 {
		t.Errorf("the removal of %d sums has paused only at %v", before, left)
	}
}

func TestRemovalEndsWithItsContext(t *testing.T) {
	const keys, versions = 20, 500
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	var lines []string
	for i := range keys * versions {
		lines = append(lines, fmt.Sprint("put k", i%keys, " v"))
	}
	change(t, s, append(lines, fmt.Sprint("compact ", keys*versions+1))...)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := s.ScrubStep(WithPauses(ctx, func() {
		if s.removed.Load() > 0 {
			cancel()
		}
	}), 2*keys)
	if left := len(stored(t, s)); !errors.Is(err, context.Canceled) || left < keys*versions/2 {
		t.Errorf("the step has left %d versions: %v", left, err)
	}
	if purge(t, s, 2*keys); len(stored(t, s)) != keys {
		t.Errorf("the next steps have left %d versions", len(stored(t, s)))
	}
}
