package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica/peerpb"
)

// TestLargestRequestIsReadAgain restarts a member that was asked to take the
// largest request and a larger one: it must be able to read what it has accepted.
func TestLargestRequestIsReadAgain(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	const around = 100 // more than what is in a request besides the value
	put := func(key string, value int) error {
		outcome, err := c.members[0].Propose(t.Context(), &pb.InternalRaftRequest{
			Put: &pb.PutRequest{Key: []byte(key), Value: make([]byte, value)},
		})
		return errors.Join(err, outcome.Err)
	}
	if err := put("largest", MaxRequestBytes-around); err != nil {
		t.Fatalf("the largest request: %v", err)
	}
	if err := put("larger", MaxRequestBytes); !errors.Is(err, ErrRequestTooLarge) {
		t.Errorf("a larger request: %v, want ErrRequestTooLarge", err)
	}
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	answer, err := c.members[0].Machine().Range(t.Context(), &pb.RangeRequest{Key: []byte("largest")})
	if err != nil || len(answer.GetKvs()) != 1 || len(answer.Kvs[0].GetValue()) != MaxRequestBytes-around {
		t.Errorf("%d keys are left after the restart, error %v", len(answer.GetKvs()), err)
	}
}

// The largest request can be forwarded to the leader.
func TestLargestRequestFitsAPeerMessage(t *testing.T) {
	message := &peerpb.ProposeRequest{Origin: 1 << 63, Number: 1 << 63, Requests: [][]byte{make([]byte, MaxRequestBytes)}}
	if size := proto.Size(message); size > maxPeerMessage {
		t.Errorf("%d bytes are sent, %d are accepted", size, maxPeerMessage)
	}
}
