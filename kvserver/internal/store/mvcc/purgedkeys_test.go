package mvcc

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/test/support/randomtest"
)

func putVersions(t *testing.T, s *Store, key string, versions int) {
	t.Helper()
	change(t, s, slices.Repeat([]string{"put " + key + " v"}, versions)...)
}

// compactAll removes all old versions and all tombstones.
func compactAll(t *testing.T, s *Store, step int) {
	t.Helper()
	change(t, s, "put z last")
	change(t, s, fmt.Sprint("compact ", s.Head().Current))
	purge(t, s, step)
}

func internalSteps(it *pebble.Iterator) int {
	return it.Stats().ForwardStepCount[pebble.InternalIterCall]
}

// The first reads after the removal do not wait for a merge.
func TestDeletedKeyCostsNoSteps(t *testing.T) {
	for name, c := range map[string]struct {
		step           int
		compactedTwice bool
	}{"one step": {step: 50_000}, "many steps": {step: 100}, "deleted after a compaction": {step: 50_000, compactedTwice: true}} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, vfs.NewMem())
			defer closeStore(t, s)
			s.merger.closed = true
			if putVersions(t, s, "k", 3000); c.compactedTwice {
				compactAll(t, s, c.step)
			}
			change(t, s, "del k")
			compactAll(t, s, c.step)
			steps := map[string]int{}

			got, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
			must(t, err)
			steps["a get"] = internalSteps(s.points.free[0])
			must(t, s.present().scan(t.Context(), lowestKey, noUpperEnd, s.Head().Current, func(found version) (bool, error) {
				steps["a list up to "+string(found.key())] = internalSteps(found.it)
				return true, nil
			}))
			w := s.NewWriter()
			found, err := w.seekStored([]byte("k"))
			steps["a Writer"] = internalSteps(w.before)
			if must(t, err); got.Count != 0 || found.size() != 0 || len(steps) != 3 {
				t.Errorf("the deleted key was found: %v, %v", got, steps)
			}
			must(t, w.Discard())
			for read, n := range steps {
				if n > 10 {
					t.Errorf("%s has taken %d steps", read, n)
				}
			}
		})
	}
}

// Keys get many versions, are deleted and come back. Every view, also one from before a removal, answers as it does without shortcuts.
func TestPurgedKeysChangeNoResult(t *testing.T) {
	random := randomtest.New(t)
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	keys := []string{"k", "k\x00", "k\x00\x01", "k\x01", "ka", "l"}
	key := func() string { return keys[random.IntN(len(keys))] }
	compare := func(v View) {
		oldest := max(v.head.Compacted, 1)
		r := &pb.RangeRequest{Key: []byte(key()), RangeEnd: []byte([]string{"", "\x00", key()}[random.IntN(3)])}
		r.Revision = random.Int64N(2) * (oldest + random.Int64N(v.head.Current-oldest+1))
		got, err := v.Range(t.Context(), r)
		must(t, err)
		want, err := View{reader: v.reader, head: v.head, damage: v.damage}.Range(t.Context(), r)
		if must(t, err); !proto.Equal(got, want) {
			t.Fatalf("%v: got %v, want %v", r, got, want)
		}
	}
	earlier := s.Pin()
	defer func() { must(t, earlier.Close()) }()
	for range 300 {
		switch random.IntN(6) {
		case 0:
			putVersions(t, s, key(), manyVersions+1)
		case 1:
			change(t, s, "put "+key()+" again")
		case 2, 3:
			change(t, s, "del "+key()+";put "+key()+" beside")
		case 4:
			compactAll(t, s, 1+random.IntN(2000))
		default:
			must(t, earlier.Close())
			earlier = s.Pin()
		}
		w := s.NewWriter()
		must(t, w.Put([]byte(key()), []byte("uncommitted"), 0))
		for range 5 {
			compare(s.present())
			compare(earlier.View)
			compare(w.View())
		}
		must(t, w.Discard())
	}
	if !slices.ContainsFunc(s.purgedKeys.all(), func(k purgedKey) bool { return k.hides(s.Head().Current) }) {
		t.Error("no read has skipped a key")
	}
}

func TestOnlyTheLastPurgedKeysAreKept(t *testing.T) {
	var p purgedKeys
	prefix := func(i int) []byte { return appendPrefix(nil, fmt.Appendf(nil, "%03d", 999-i)) }
	for i := range 2 * purgedKeysKept {
		p.note(prefix(i), manyVersions, Revision{Main: int64(1 + i)})
	}
	p.note([]byte("few"), manyVersions-1, Revision{Main: 1})
	keys := p.all()
	if len(keys) != purgedKeysKept || slices.ContainsFunc(keys, func(k purgedKey) bool { return k.deleted.Main <= purgedKeysKept }) {
		t.Errorf("these keys are kept: %v", keys)
	}
}
