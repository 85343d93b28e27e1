package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/test/support/randomtest"
)

// Random puts and deletions of ranges change lists that are kept, and make gaps. Reads return the
// same as a map, at the current and at earlier revisions.
func TestReadsSkipOnlyWhatIsGone(t *testing.T) {
	const keys = 40
	name := func(i int) string { return fmt.Sprintf("k%02d", i) }
	fromLists, withGaps := 0, 0
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := openStore(t, vfs.NewMem())
		smallTally(s)
		now, past := map[string]string{}, []map[string]string{{}}
		for step := range 300 {
			switch from := random.IntN(keys); random.IntN(4) {
			case 0:
				now[name(from)] = fmt.Sprint(step)
				change(t, s, fmt.Sprintf("put %s %d", name(from), step))
				past = append(past, maps.Clone(now))
			case 1:
				to := name(from + random.IntN(20))
				before := len(now)
				maps.DeleteFunc(now, func(key, _ string) bool { return key >= name(from) && key < to })
				if change(t, s, "del "+name(from)+" "+to); len(now) < before {
					past = append(past, maps.Clone(now))
				}
			default:
				from, to := name(from), name(from+random.IntN(keys))
				if seed%2 == 0 { // few different ranges, so that they are read again
					from = from[:2] + "0"
					to = from[:1] + string(from[1]+1) + "0"
				}
				at, r := len(past)-1, &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to)}
				if random.IntN(4) == 0 {
					at = random.IntN(len(past))
					r.Revision = int64(at) + 1
				}
				if _, ok := s.present().keptRows(r.Key, r.RangeEnd, int64(at)+1); ok {
					fromLists++
				} else if len(s.present().gaps(r.Key, r.RangeEnd, int64(at)+1)) > 0 {
					withGaps++
				}
				response, err := s.Range(t.Context(), r)
				if err != nil {
					t.Fatal(err)
				}
				got, want := map[string]string{}, maps.Clone(past[at])
				maps.DeleteFunc(want, func(key, _ string) bool { return key < from || key >= to })
				for _, kv := range response.GetKvs() {
					got[string(kv.GetKey())] = string(kv.GetValue())
				}
				sorted := slices.IsSortedFunc(response.GetKvs(), func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
				if !maps.Equal(got, want) || response.GetCount() != int64(len(want)) || !sorted {
					t.Fatalf("seed %d, step %d, [%s, %s) at revision %d: %v, count %d, want %v", seed, step, from, to, at+1, got, response.GetCount(), want)
				}
			}
		}
		closeStore(t, s)
	}
	if fromLists == 0 || withGaps == 0 {
		t.Errorf("%d reads were answered from a list, %d had gaps", fromLists, withGaps)
	}
}

// A list passes over an emptied part of the store.
func TestGapsAreNotRead(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	smallTally(s)
	for i := range 60 {
		change(t, s, fmt.Sprintf("put k%02d v", i))
	}
	change(t, s, "del k10 k50")
	gaps, _ := s.tally.gaps([]byte("k00"), []byte("k99"))
	if len(gaps) == 0 {
		t.Fatal("there is no gap")
	}
	unreadable := appendPrefix(nil, append(bytes.Clone(gaps[0].start), 'x'))
	if err := s.db.Set(unreadable, nil, pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	if _, err := (View{reader: s.db, head: s.Head()}).Range(t.Context(), r); !errors.Is(err, ErrDamaged) {
		t.Errorf("a view without gaps: %v, want ErrDamaged", err)
	}
	response, err := s.Range(t.Context(), r)
	if err != nil || response.Count != 20 {
		t.Errorf("%d keys, %v; want 20", response.GetCount(), err)
	}
}

// A reader finds every key that was committed before it began.
func TestListsDuringWrites(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	var mu sync.Mutex
	committed := int64(1)
	for reader := range 3 {
		readers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				mu.Lock()
				least := committed
				mu.Unlock()
				// New ranges all the time, which become lists while keys change.
				end := fmt.Sprintf("l%d-%d", reader, i/20)
				response, err := s.Range(context.Background(), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte(end)})
				if err != nil {
					t.Error(err)
					return
				}
				newest := int64(0)
				for _, kv := range response.GetKvs() {
					newest = max(newest, kv.GetModRevision())
				}
				if revision := response.GetHeader().GetRevision(); revision < least || revision > 1 && newest != revision {
					t.Errorf("a list at revision %d has changes until %d, and %d is committed", revision, newest, least)
					return
				}
			}
		})
	}
	for i := range 5000 {
		change(t, s, fmt.Sprintf("put k%02d v", i*7%50))
		mu.Lock()
		committed++
		mu.Unlock()
	}
}

// A list that grows too large while it is read is dropped with all of its bytes.
func TestTooLargeListLeavesNothing(t *testing.T) {
	var l lists
	var head atomic.Pointer[Head]
	head.Store(&Head{Current: 1})
	added, _ := l.begin([]byte("a"), []byte("b"), &head)
	written := map[string][]byte{}
	for i := range 10 {
		written[fmt.Sprintf("a-new-%d", i)] = []byte("v")
	}
	l.commit(&Head{Current: 2}, &head, written, true)
	var rows []row
	for i := range listRows {
		rows = append(rows, row{fmt.Sprintf("a%06d", i), []byte("v")})
	}
	l.complete(added, rows, true)
	if len(l.kept) != 0 || l.bytes != 0 {
		t.Errorf("%d lists with %d bytes are left", len(l.kept), l.bytes)
	}
}

// scanCounter calls a function at the start of each read.
type scanCounter struct {
	source
	began func()
}

func (c scanCounter) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (*pebble.Iterator, error) {
	c.began()
	return c.source.NewIterWithContext(ctx, o)
}

func TestOneListIsFilledAtATime(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	change(t, s, "put a 1")
	scans := 0
	s.reads = scanCounter{s.reads, func() {
		if scans++; scans == 1 { // a second request arrives meanwhile
			s.keepList(t.Context(), []byte("a"), []byte("b"))
		}
	}}
	if s.keepList(t.Context(), []byte("a"), []byte("b")); scans != 1 {
		t.Errorf("the range was copied %d times at once", scans)
	}
}

// A Writer has changes that the kept lists, the gaps and the counts lack, and a pinned view lacks theirs.
func TestShortcutsOfTransactions(t *testing.T) {
	random := randomtest.New(t)
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	smallTally(s)
	s.counts.worth = 1
	key := func() []byte { return fmt.Appendf(nil, "k%02d", random.IntN(60)) }
	fromLists, withGaps := 0, 0
	compare := func(v View) {
		tens := random.IntN(6)
		r := &pb.RangeRequest{
			Key: fmt.Append(nil, "k", tens), RangeEnd: fmt.Append(nil, "k", tens+1+2*random.IntN(2)), Limit: random.Int64N(3),
			Revision: random.Int64N(2) * max(1, v.head.Current-random.Int64N(3)), SortOrder: pb.RangeRequest_SortOrder(random.IntN(3)),
			SortTarget: pb.RangeRequest_SortTarget(random.IntN(5)), MinModRevision: random.Int64N(2) * (v.head.Current - 5),
		}
		if _, ok := v.keptRows(r.Key, r.RangeEnd, v.head.Current); ok {
			fromLists++
		} else if len(v.gaps(r.Key, r.RangeEnd, v.head.Current)) > 0 {
			withGaps++
		}
		got, err := v.Range(t.Context(), r)
		must(t, err)
		v.store = nil
		if want, err := v.Range(t.Context(), r); err != nil || !proto.Equal(got, want) {
			t.Fatalf("%v: %v, want %v (%v)", r, got, want, err)
		}
	}
	for step := range 1500 {
		if step%20 == 0 {
			s.lists.kept, s.lists.bytes = nil, 0
		}
		pinned, w := s.Pin(), s.NewWriter()
		for range 1 + random.IntN(8) {
			if random.IntN(8) == 0 {
				_, err := w.Delete(t.Context(), key(), key(), nil)
				must(t, err)
			} else {
				must(t, w.Put(key(), make([]byte, random.IntN(2)*blobValue+random.IntN(3)), 0))
			}
			compare(w.View())
			w.EndTxn()
		}
		if random.IntN(5) == 0 {
			must(t, w.Discard())
		} else {
			must(t, s.Commit(w))
		}
		compare(pinned.View)
		must(t, pinned.Close())
	}
	if fromLists == 0 || withGaps == 0 {
		t.Errorf("%d reads were answered from a list, %d had gaps", fromLists, withGaps)
	}
}
