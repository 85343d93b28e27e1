package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// memberBehind is a member that has still to apply what is behind it in the log:
// it does so when a read asks for the present.
type memberBehind struct {
	Replica
	*machine.Machine
	t       *testing.T
	applied uint64
	behind  []*pb.InternalRaftRequest
}

func (m *memberBehind) Member() uint64         { return 1 }
func (m *memberBehind) Status() replica.Status { return replica.Status{} }

func (m *memberBehind) Linearize(context.Context) error {
	for _, request := range m.behind {
		m.apply(request)
	}
	m.behind = nil
	return nil
}

func (m *memberBehind) Propose(_ context.Context, request *pb.InternalRaftRequest) (replica.Outcome, error) {
	return m.apply(request), nil
}

func (m *memberBehind) apply(request *pb.InternalRaftRequest) replica.Outcome {
	m.t.Helper()
	m.applied++
	request.Header = &pb.RequestHeader{ID: m.applied}
	encoded, err := proto.Marshal(request)
	if err != nil {
		m.t.Fatal(err)
	}
	entry := machine.Entry{Index: m.applied, Term: 1, Payload: machine.EncodeBatch(1, [][]byte{encoded})}
	outcomes, err := m.Apply([]machine.Entry{entry}, func(uint64) bool { return true })
	if err != nil {
		m.t.Fatal(err)
	}
	return outcomes[0]
}

// TestOnlyWhatIsKeptCountsForTheQuota asks for space on a member that has
// written more than its quota and was compacted since: the history is still
// there, as right after a restart. Only what can be read may count.
func TestOnlyWhatIsKeptCountsForTheQuota(t *testing.T) {
	const quota, value = 100_000, 30_000
	put := func(key string) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: bytes.Repeat([]byte{1}, value)}}
	}
	written := []*pb.InternalRaftRequest{put("a"), put("a"), put("a"), put("a"), put("a")}
	compaction := &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 6}}
	for _, c := range []struct {
		name            string
		applied, behind []*pb.InternalRaftRequest
		full            bool
	}{
		{"compacted and not purged", append(written[:5:5], compaction), nil, false},
		{"the compaction is still to be applied", written, []*pb.InternalRaftRequest{compaction}, false},
		{"never compacted", written, nil, true},
		{"as much is kept", append(written[:5:5], compaction), []*pb.InternalRaftRequest{put("b"), put("c")}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			store, err := machine.Open("kv", machine.Options{FS: vfs.NewMem()})
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			member := &memberBehind{Machine: store, t: t, behind: c.behind}
			for _, request := range c.applied {
				member.apply(request)
			}
			a := &api{replica: member, store: member, limits: Limits{QuotaBytes: quota, MaxRequestBytes: quota, RequestTimeout: time.Minute}}
			for range 2 { // once before and once after an alarm
				if err := a.checkSpace(t.Context(), value); errors.Is(err, machine.ErrNoSpace) != c.full {
					t.Errorf("a put of %d bytes: %v, with %d of %d bytes in use", value, err, store.Space().InUse(), quota)
				}
			}
			if alarms := store.Alarms(); len(alarms) > 0 != c.full {
				t.Errorf("the alarms are %v", alarms)
			}
		})
	}
}
