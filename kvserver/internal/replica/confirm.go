package replica

import (
	"context"

	"muster/kvserver/internal/replica/internal/plant"
)

// confirmedIndex returns the commit index once a quorum has confirmed this leader.
func confirmedIndex(ctx context.Context, r *reader) (uint64, error) {
	switch {
	case plant.UnconfirmedReads:
		return r.raft().CommitIndex(), nil
	case plant.VerifyLeader:
		index := r.raft().CommitIndex()
		if err := r.raft().VerifyLeader().Error(); err != nil {
			return 0, errNotLeader
		}
		return index, nil
	}
	return r.quorumIndex(ctx)
}
