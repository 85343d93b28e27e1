package mvcc

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// openForHalves returns a store that halves lists of some dozen keys, also on a machine with one processor.
func openForHalves(t *testing.T) *Store {
	before := runtime.GOMAXPROCS(2)
	s := openStore(t, vfs.NewMem())
	t.Cleanup(func() { closeStore(t, s); runtime.GOMAXPROCS(before) })
	smallTally(s)
	return s
}

func TestHalvesAreTheWholeList(t *testing.T) {
	s, g := openForHalves(t), newGenerator(t)
	key := func() []byte { return fmt.Appendf(nil, "k\x00%d", g.IntN(300)) }
	halved := 0
	for range 200 {
		writeMixed(t, g, s, 10)
		r := &pb.RangeRequest{Key: key(), RangeEnd: [][]byte{key(), noUpperEnd}[g.IntN(2)], KeysOnly: true}
		r.Revision = g.Int64N(2) * g.Int64N(s.Head().Current)
		if middle, _ := s.tally.halve(r.Key, r.RangeEnd); middle != nil {
			halved++
		}
		got, err := receivedRange(t.Context(), s, r)
		must(t, err)
		want, err := View{reader: s.db, head: s.Head()}.Range(t.Context(), r)
		if must(t, err); !proto.Equal(got, want) {
			t.Fatalf("%v: got %v\nwant %v", r, got, want)
		}
	}
	if halved == 0 {
		t.Error("no list was halved")
	}
}

// limitedMeter is not safe for two goroutines, as that of a member.
type limitedMeter struct{ keys, most int }

var errMetered = errors.New("over the budget")

func (m *limitedMeter) Collect(int) error {
	if m.keys++; m.keys > m.most {
		return errMetered
	}
	return nil
}

// The keys are so long that a second half ends early.
func TestHalvesAreMetered(t *testing.T) {
	const keys = 100
	s := openForHalves(t)
	for i := range keys {
		change(t, s, fmt.Sprintf("put %03d%s v", i, strings.Repeat("k", halfBytes/20)))
	}
	reads := &counting{source: s.db}
	s.reads = reads
	for _, most := range []int{0, keys / 4, keys * 2 / 3, keys - 1, keys} {
		meter := &limitedMeter{most: most}
		reads.opened.Store(0)
		ctx := context.WithValue(t.Context(), MeterKey{}, meter)
		got, err := receivedRange(ctx, s, &pb.RangeRequest{Key: lowestKey, RangeEnd: noUpperEnd, KeysOnly: true})
		if most < keys && !errors.Is(err, errMetered) || most == keys && (err != nil || len(got.Kvs) != keys || got.Count != keys) {
			t.Errorf("with room for %d keys: %d keys, %v", most, len(got.GetKvs()), err)
		}
		if opened := reads.opened.Load(); most == keys && opened < 3 {
			t.Errorf("the list has had %d iterators, want two for the halves and more for the rest", opened)
		}
	}
}
