package mvcc

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// counting counts the iterators that reads open.
type counting struct {
	source
	opened atomic.Int64
}

func (c *counting) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (*pebble.Iterator, error) {
	c.opened.Add(1)
	return c.source.NewIterWithContext(ctx, o)
}

func readNumber(t testing.TB, s *Store, key string) int {
	t.Helper()
	resp, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte(key)})
	if err != nil || len(resp.Kvs) != 1 {
		t.Errorf("read %s: %v, %v", key, resp, err)
		return 0
	}
	n, err := strconv.Atoi(string(resp.Kvs[0].Value))
	if err != nil {
		t.Error(err)
	}
	return n
}

// TestPointReadsOpenOneIterator reads keys between commits.
func TestPointReadsOpenOneIterator(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	reads := &counting{source: s.db}
	s.reads = reads
	const commits = 3
	for i := range commits {
		change(t, s, "put a "+strconv.Itoa(i))
		for range 10 {
			if n := readNumber(t, s, "a"); n != i {
				t.Errorf("read %d after %d was committed", n, i)
			}
		}
	}
	if opened := reads.opened.Load(); opened != commits {
		t.Errorf("%d iterators for %d commits", opened, commits)
	}
}

// TestPointReadsAreCurrent reads a number that grows, beside its writer. A read that begins after a commit
// must see it.
func TestPointReadsAreCurrent(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	change(t, s, "put a 0")
	var committed atomic.Int64
	var reading sync.WaitGroup
	const last = 2000
	for range 4 {
		reading.Go(func() {
			for seen := 0; seen < last && !t.Failed(); {
				least := max(int(committed.Load()), seen)
				if seen = readNumber(t, s, "a"); seen < least {
					t.Errorf("read %d after %d", seen, least)
				}
			}
		})
	}
	for i := range last {
		change(t, s, "put a "+strconv.Itoa(i+1))
		committed.Store(int64(i + 1))
	}
	reading.Wait()
}

// With reads back to back, an iterator is in use when a merge ends. It must not keep the tables from before that.
func TestIteratorInUseIsNotKeptAfterAMerge(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	change(t, s, "put a 1")
	reads := &counting{source: s.db}
	s.reads = reads
	must(t, s.present().Visit(t.Context(), []byte("a"), nil, func(Record) (bool, error) { return false, s.Reclaim(t.Context()) }))
	for range 3 {
		readNumber(t, s, "a")
	}
	if opened := reads.opened.Load(); opened != 2 {
		t.Errorf("%d iterators were opened, want one before the merge and one after it", opened)
	}
}
