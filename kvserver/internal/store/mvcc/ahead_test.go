package mvcc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/tier"
)

// deleteAll begins a step that deletes 100 keys, most of them ahead.
func deleteAll(t *testing.T, s *Store) *Writer {
	t.Helper()
	s.aheadAfter = 10
	w := s.NewWriter()
	if n, err := w.Delete(t.Context(), lowestKey, noUpperEnd, nil); err != nil || n != 100 {
		t.Fatalf("%d keys are deleted: %v", n, err)
	}
	w.EndTxn()
	return w
}

func formatOf(t *testing.T, s *Store) uint32 {
	t.Helper()
	format, err := readMeta(s.db, metaFormat, 4)
	must(t, err)
	return binary.BigEndian.Uint32(format)
}

func TestLargeDeletionIsAtomic(t *testing.T) {
	for name, interrupt := range map[string]func(*Store, *Writer, vfs.FS) *Store{
		"discarded": func(s *Store, w *Writer, _ vfs.FS) *Store {
			must(t, w.Discard())
			return s
		},
		"killed": func(s *Store, w *Writer, fs vfs.FS) *Store {
			must(t, errors.Join(s.Checkpoint("killed"), w.Discard(), s.Close(), fs.RemoveAll(testDir), fs.Rename("killed", testDir)))
			return openStore(t, fs)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			s := openStore(t, fs)
			fillWith(t, s, "k", 100, 10)
			before, all := stored(t, s), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
			count := func() int64 {
				list, err := s.Range(t.Context(), all)
				must(t, err)
				return int64(len(list.Kvs))
			}

			w := deleteAll(t, s)
			if records := w.batch.Count(); records > 20 || formatOf(t, s) != formatAhead || count() != 100 {
				t.Errorf("before the commit: %d records in memory, format %d, %d keys", records, formatOf(t, s), count())
			}
			must(t, s.Usage(t.Context(), func(Head) {}, func(u KeyUsage) error {
				if u.LiveBytes == 0 || u.OldVersions != 0 {
					return fmt.Errorf("before the commit: %+v", u)
				}
				return nil
			}))
			s = interrupt(s, w, fs)
			defer closeStore(t, s)
			if !slices.Equal(stored(t, s), before) || formatOf(t, s) != formatVersion {
				t.Errorf("the store has format %d and %v", formatOf(t, s), stored(t, s))
			}
			change(t, s, "put k00099 again")
			if got, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte("k00099")}); err != nil || got.Kvs[0].Version != 2 {
				t.Errorf("a key of the undone deletion is %v: %v", got, err)
			}

			count() // the list is kept in memory now
			must(t, s.Commit(deleteAll(t, s)))
			if count() != 0 || formatOf(t, s) != formatVersion {
				t.Errorf("after the commit: format %d, %d keys", formatOf(t, s), count())
			}
			must(t, checkTally(s))
		})
	}
}

// Earlier releases write nothing ahead, and must refuse the same deletions.
func TestLimitOfAStepIncludesWhatIsAhead(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	fillWith(t, s, "k", 100, 10)
	refused := 0
	for s.stepBytes = 4000; s.stepBytes < 5000; s.stepBytes += tier.Stride() {
		var results []string
		for _, s.aheadAfter = range []int64{10, aheadAfter} {
			w := s.NewWriter()
			_, err := w.Delete(t.Context(), lowestKey, noUpperEnd, nil)
			if errors.Is(err, ErrTooLarge) {
				refused++
			}
			results = append(results, fmt.Sprint(err, w.Discard()))
		}
		if results[0] != results[1] {
			t.Fatalf("with a limit of %d bytes: %q", s.stepBytes, results)
		}
	}
	if refused == 0 || refused == 2000 {
		t.Errorf("%d deletions were refused, so the limit was not met", refused)
	}
}
