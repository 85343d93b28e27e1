package transferpb

import (
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
)

// continuation is a snapshot version that raft refuses. A member that was downgraded to 0.11.0 between two attempts
// would otherwise take the rest of a snapshot for a whole one.
const continuation raft.SnapshotVersion = 1 << 16

// Request returns the request for an attempt to send a snapshot. raft ignores the field Peers since version 1.
func (a *Attempt) Request(whole raft.InstallSnapshotRequest) (_ *raft.InstallSnapshotRequest, err error) {
	if a.GetOffset() > 0 {
		whole.SnapshotVersion, whole.Size = continuation, whole.Size-a.GetOffset()
	}
	whole.Peers, err = proto.Marshal(a)
	return &whole, err
}

// AttemptOf returns nil for a request that has none, such as that of a leader of 0.11.0.
func AttemptOf(request *raft.InstallSnapshotRequest) *Attempt {
	a := &Attempt{}
	if proto.Unmarshal(request.Peers, a) != nil || a.GetId() == "" || a.GetOffset() < 0 {
		return nil
	}
	return a
}

// Accept is AttemptOf for a caller that sees to it that a continuation fits. raft then no longer refuses the request.
func Accept(request *raft.InstallSnapshotRequest) *Attempt {
	a := AttemptOf(request)
	// Without data, raft would record the snapshot and never write to its sink, which makes the checks.
	if request.SnapshotVersion == continuation && a.GetOffset() > 0 && request.Size > 0 {
		request.SnapshotVersion = raft.SnapshotVersionMax
	}
	return a
}
