package replica

import (
	"context"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/replica/internal/transferpb"
	"muster/kvserver/internal/replica/internal/transport"
)

const (
	// checkpointPatience is how long a leader waits to resume a snapshot.
	checkpointPatience = 5 * time.Minute
	// partialPatience is that of the receiver. It is longer, because the leader can notice the interruption later.
	partialPatience = checkpointPatience + time.Minute
	// receivedTimeout includes a new connection over a slow link.
	receivedTimeout = 5 * time.Second
)

// resumeSnapshots makes this member continue interrupted transfers, as their sender and as their receiver.
func (e *engine) resumeSnapshots(server grpc.ServiceRegistrar) {
	e.transport.ResumeSnapshots(transport.Resumption{Patience: checkpointPatience, HasRoom: e.hasRoomToResume, Received: e.askReceived})
	transferpb.RegisterTransfersServer(server, &transferService{snapshots: e.snapshots})
}

// hasRoomToResume turns false long before the alarm NOSPACE. The log counts because it is not cut during a transfer.
// A disk whose free space cannot be read does not count as full.
func (e *engine) hasRoomToResume() bool {
	for _, dir := range []string{"snapshots", "log"} {
		usage, err := e.disk.GetDiskUsage(filepath.Join(e.config.Dir, dir))
		if err == nil && usage.AvailBytes < min(spareDisk, usage.TotalBytes/4) {
			return false
		}
	}
	return true
}

func (e *engine) askReceived(server raft.Server, transfer string) (int64, error) {
	member, at, err := raftconfig.ParseRoute(raftconfig.Route(server.ID, server.Address))
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(e.ctx, receivedTimeout)
	defer cancel()
	e.peers.wake(member)
	conn, err := e.peers.readyConn(ctx, member, at.PeerURLs)
	if err != nil {
		return 0, err
	}
	return receivedAt(ctx, conn, transfer)
}

func receivedAt(ctx context.Context, conn grpc.ClientConnInterface, transfer string) (int64, error) {
	answer, err := transferpb.NewTransfersClient(conn).Received(ctx, &transferpb.ReceivedRequest{Id: transfer})
	if status.Code(err) == codes.Unimplemented { // a member of 0.11.0
		return 0, nil
	}
	return answer.GetBytes(), err
}

// transferService answers a leader whose snapshot was interrupted.
type transferService struct {
	transferpb.UnimplementedTransfersServer
	snapshots *snapshotstore.Store
}

// Received implements transferpb.TransfersServer.
func (s *transferService) Received(_ context.Context, request *transferpb.ReceivedRequest) (*transferpb.ReceivedResponse, error) {
	offset, final := s.snapshots.Received(request.GetId())
	if !final {
		return nil, status.Error(codes.Unavailable, "the member still receives an earlier attempt")
	}
	return &transferpb.ReceivedResponse{Bytes: offset}, nil
}

// acceptAttempt lets raft take a request that continues a snapshot. The snapshot store must get the result.
func acceptAttempt(request *raft.InstallSnapshotRequest) snapshotstore.Attempt {
	attempt := transferpb.Accept(request)
	return snapshotstore.Attempt{Transfer: attempt.GetId(), Offset: attempt.GetOffset(), Size: attempt.GetOffset() + request.Size}
}
