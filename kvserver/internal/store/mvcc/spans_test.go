package mvcc

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestUpkeepReadsWhatHasChanged(t *testing.T) {
	const keys = 30_000
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	putScattered(t, s, keys, 10)
	var read int
	ctx := WithPauses(t.Context(), func() { read += ctxCheckInterval })
	for round := range 4 {
		read = 0
		putScattered(t, s, 100, 10)
		change(t, s, fmt.Sprint("compact ", s.Head().Current))
		finishPurge(ctx, t, s)
		change(t, s, "put a 1")
		got, err := s.HashAt(ctx, 0)
		must(t, err)
		if want, err := s.HashKV(t.Context(), 0); err != nil || got != want {
			t.Errorf("the hash is %+v, and that of the whole history %+v, %v", got, want, err)
		}
		if round > 0 && read > keys/4 {
			t.Errorf("a compaction of 100 changes and a hash have read %d records beside %d keys", read, keys)
		}
	}
}

func TestHashNoticesDamageInUnchangedSpans(t *testing.T) {
	const rounds = 4
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	putScattered(t, s, rounds*refreshedSpans*spanRecords, 10)
	sound, err := s.HashAt(t.Context(), 0)
	must(t, err)
	must(t, s.db.Delete(appendHistoryKey(nil, Revision{Main: 70}), pebble.NoSync))
	for range rounds {
		got, err := s.HashAt(t.Context(), 0)
		if must(t, err); got != sound {
			return
		}
	}
	t.Error("a lost record is still in the hash")
}
