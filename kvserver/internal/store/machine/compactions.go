package machine

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// ownCompaction is the mark of OwnCompaction, in a field that no release reads otherwise.
const ownCompaction = 1

// OwnCompaction returns the request for a compaction that no client has asked for.
func OwnCompaction(revision int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{ID: ownCompaction, Compaction: &pb.CompactionRequest{Revision: revision}}
}

// ClientCompactions counts the other compactions since Open, also those of a revision that was already compacted.
func (m *Machine) ClientCompactions() int64 { return m.clientCompactions.Load() }
