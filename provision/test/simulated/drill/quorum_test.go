//go:build linux

package drill

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// ready returns the machines whose members have told systemd that they serve, and are not stopping.
func (e *episode) ready() []*machine {
	return slices.DeleteFunc(slices.Clone(e.machines), func(m *machine) bool {
		return !m.on() || m.host.UnitState("musterd")["ActiveState"] != "active"
	})
}

// servingVoters returns the number of voters if a majority of them serves, and otherwise 0. A member
// that may end by itself does not count.
func (e *episode) servingVoters() (voters int) {
	serving := e.client.serving(slices.DeleteFunc(e.ready(), func(m *machine) bool { return !m.hasSoundData() || m.disk != nil && m.disk.full }))
	if len(serving) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(e.t.Context(), requestTime)
	defer cancel()
	serving[0].endpoint().call(func(conn *grpc.ClientConn) error {
		list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
		voters = len(slices.DeleteFunc(list.GetMembers(), (*pb.Member).GetIsLearner))
		return err
	})
	if len(serving) <= voters/2 {
		return 0
	}
	return voters
}

// keepingQuorum is check 9. It watches the units, because a client cannot tell a short loss of the
// quorum from an election or a busy machine.
func (e *episode) keepingQuorum(args []string, command func() result) result {
	if args[0] == "restore" || args[0] == "recover" { // they announce the outage
		return command()
	}
	before := e.servingVoters()
	if before == 0 {
		return command()
	}
	fewest := len(e.machines)
	stop := repeat(20*time.Millisecond, func(context.Context) { fewest = min(fewest, len(e.ready())) })
	defer stop()
	r := command()
	stop()
	// One or two voters cannot restart without a pause.
	const redundant = 3
	if r.killed && before < redundant {
		return r
	}
	var after int
	if !within(patience, func() bool { after = e.servingVoters(); return after > 0 }) {
		e.fail(quorumTaken, "the cluster served before the command, and does not after it")
	}
	if voters := min(before, after); voters >= redundant && fewest <= voters/2 {
		e.fail(quorumTaken, "only %d of %d members ran during the command", fewest, voters)
	}
	return r
}
