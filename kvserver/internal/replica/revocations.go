package replica

import (
	"math"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Revoking reports whether this member, as the leader, has appended the revocation of a lease and not applied it yet.
// A follower may have acknowledged it already, so Confirm is not enough for a renewal.
func (r *Replica) Revoking(lease int64) bool {
	return r.submitter.proposer.revocations.has(lease)
}

// revocations are the leader's batches that revoke leases. Those of earlier terms do not matter,
// because a leader renews leases only after it has applied an entry of its own term.
type revocations struct {
	progress *progress

	mu      sync.Mutex
	batches []*revokingBatch
}

type revokingBatch struct {
	leases []int64
	index  uint64
}

// begin is called before requests are appended. Its result goes to end.
func (r *revocations) begin(requests [][]byte) *revokingBatch {
	var leases []int64
	for _, request := range requests {
		if revoke := revocationIn(request); revoke != nil {
			leases = append(leases, revoke.GetID())
		}
	}
	if leases == nil {
		return nil
	}
	batch := &revokingBatch{leases, math.MaxUint64}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches = append(r.unappliedLocked(), batch)
	return batch
}

// end takes the index of a committed batch, or 0 if it was not appended or the leadership has ended.
func (r *revocations) end(batch *revokingBatch, index uint64) {
	if batch != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		batch.index = index
	}
}

func (r *revocations) has(lease int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.unappliedLocked(), func(b *revokingBatch) bool { return slices.Contains(b.leases, lease) })
}

func (r *revocations) unappliedLocked() []*revokingBatch {
	r.batches = slices.DeleteFunc(r.batches, func(b *revokingBatch) bool { return r.progress.reached(b.index) })
	return r.batches
}

var revokeField = (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields().ByName("lease_revoke").Number()

// revocationIn returns nil for other requests, without decoding them.
func revocationIn(encoded []byte) *pb.LeaseRevokeRequest {
	for rest := encoded; ; {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 {
			return nil
		}
		if rest = rest[length:]; number != revokeField {
			continue
		}
		var request pb.InternalRaftRequest
		if proto.Unmarshal(encoded, &request) != nil {
			return nil
		}
		return request.GetLeaseRevoke()
	}
}
