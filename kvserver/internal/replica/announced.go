package replica

import (
	"github.com/hashicorp/raft"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/store/machine"
)

// announcedMembers returns the members with the names and client URLs that they have
// published in entries that are not applied yet. After a start the state machine may
// be behind the log until there is a leader, but other members ask before that which
// members have started.
func (r *Replica) announcedMembers() []machine.Member {
	members := r.machine.Members()
	applied, _ := r.machine.Applied()
	last, err := r.log.LastIndex()
	if err != nil {
		return members
	}
	for index := applied + 1; index <= last; index++ {
		var entry raft.Log
		if r.log.GetLog(index, &entry) != nil || entry.Type != raft.LogCommand {
			continue
		}
		_, requests, err := machine.DecodeBatch(entry.Data)
		if err != nil {
			continue
		}
		for _, encoded := range requests {
			var request pb.InternalRaftRequest
			if proto.Unmarshal(encoded, &request) != nil || request.ClusterMemberAttrSet == nil {
				continue
			}
			said := request.ClusterMemberAttrSet
			for i := range members {
				if members[i].ID == said.GetMember_ID() {
					members[i].Name, members[i].ClientURLs = said.GetMemberAttributes().GetName(), said.GetMemberAttributes().GetClientUrls()
				}
			}
		}
	}
	return members
}
