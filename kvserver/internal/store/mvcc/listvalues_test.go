package mvcc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protowire"
)

// scatterValues writes values of 4 to 12 KB, so that neighbours are in different blob files. It returns them in the order of their keys.
func scatterValues(t *testing.T, s *Store, keys int) (values [][]byte, size int) {
	t.Helper()
	const files = 12
	values = make([][]byte, keys)
	for file := range files {
		w := s.NewWriter()
		for i := file; i < keys; i += files {
			values[i] = bytes.Repeat(fmt.Appendf(nil, "%08d", i), 500+rand.N(1000))
			size += len(values[i])
			must(t, w.Put(fmt.Appendf(nil, "k%05d", i), values[i], 0))
		}
		w.EndTxn()
		must(t, s.Commit(w))
		must(t, s.Flush())
	}
	return values, size
}

type discardedFields struct{}

func (discardedFields) Reset()                       {}
func (discardedFields) Add(protowire.Number, []byte) {}

func streamAll(t *testing.T, s *Store) {
	t.Helper()
	for key := lowestKey; key != nil; {
		chunk, err := s.EncodedChunk(t.Context(), &pb.RangeRequest{Key: key, RangeEnd: noUpperEnd}, 512<<10, discardedFields{})
		must(t, err)
		key = chunk.Next
	}
}

func TestListAllocatesNoValues(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	_, size := scatterValues(t, s, 3000) // three times the cache
	must(t, s.Reclaim(t.Context()))      // no merge allocates beside the list
	most := size / 4
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		most += size * 3 / 2 // Pebble's own checks then copy each value
	}
	for list := range 2 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		streamAll(t, s)
		runtime.ReadMemStats(&after)
		allocated, cached := int(after.TotalAlloc-before.TotalAlloc), int(s.cache.cache.Metrics().Size)
		if allocated > most || cached > int(s.cache.most)/4 {
			t.Errorf("list %d of %d bytes has allocated %d, and left %d in the cache", list, size, allocated, cached)
		}
	}
}

func TestRepeatedListIsCached(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	scatterValues(t, s, 200)
	must(t, s.Reclaim(t.Context()))
	streamAll(t, s)
	streamAll(t, s)
	before := s.cache.cache.Metrics().Misses
	streamAll(t, s)
	if misses := s.cache.cache.Metrics().Misses - before; misses > 0 {
		t.Errorf("the third list has missed the cache %d times", misses)
	}
}

// The buffers of a scan are used again, so whatever a read returns must be a copy.
func TestValuesOutliveTheBuffersOfTheirScan(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	values, _ := scatterValues(t, s, 1500)
	all := &pb.RangeRequest{Key: lowestKey, RangeEnd: noUpperEnd}
	sorted := &pb.RangeRequest{Key: lowestKey, RangeEnd: noUpperEnd, SortTarget: pb.RangeRequest_VALUE}
	var checks []func() error
	for _, list := range []func() (*pb.RangeResponse, error){
		func() (*pb.RangeResponse, error) { return s.Range(t.Context(), all) },
		func() (*pb.RangeResponse, error) { return s.Range(t.Context(), sorted) },
		func() (*pb.RangeResponse, error) { return receivedRange(t.Context(), s, all) },
		func() (*pb.RangeResponse, error) {
			chunk, err := s.Chunk(t.Context(), all, 1<<30)
			return &pb.RangeResponse{Kvs: chunk.KeyValues}, err
		},
	} {
		check := func() error {
			got, err := list()
			for i, value := range values {
				if err == nil && (len(got.Kvs) != len(values) || !bytes.Equal(got.Kvs[i].Value, value)) {
					err = fmt.Errorf("a list of %d keys lacks the value %d", len(got.Kvs), i)
				}
			}
			return err
		}
		must(t, check()) // alone, because lists beside each other share the cache
		checks = append(checks, check)
	}
	var lists errgroup.Group
	for _, check := range checks {
		lists.Go(check)
	}
	must(t, lists.Wait())
}
