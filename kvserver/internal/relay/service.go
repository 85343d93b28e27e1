package relay

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/mvcc"
	"muster/kvserver/watch"
)

// These methods give a slow member the events for its watchers. They use etcd's messages, and check no rights.
const (
	// FollowMethod sends each new revision. The header has the last one, also if its events are left out.
	FollowMethod = "/muster.Relay/Follow"
	// HistoryMethod returns the first events in a range of keys and revisions, with their previous
	// versions. The header has the last revision that was read.
	HistoryMethod = "/muster.Relay/History"
)

// historyBytes is about the size of one response of HistoryMethod.
const historyBytes = 1 << 20

// RegisterEvents adds the methods to the server for members.
func RegisterEvents(server grpc.ServiceRegistrar, store watch.Source, watches *watch.Registry) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "muster.Relay",
		Methods: []grpc.MethodDesc{{
			MethodName: "History",
			Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // gRPC's order
				request := &pb.RangeRequest{}
				if err := decode(request); err != nil {
					return nil, err
				}
				return history(ctx, store, request)
			},
		}},
		Streams: []grpc.StreamDesc{{
			StreamName: "Follow", ServerStreams: true,
			Handler: func(_ any, stream grpc.ServerStream) error {
				return watches.Follow(stream.Context(), func(rev int64, events []*mvccpb.Event) error {
					return stream.SendMsg(&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: rev}, Events: events})
				})
			},
		}},
	}, nil)
}

func history(ctx context.Context, store watch.Source, r *pb.RangeRequest) (*pb.WatchResponse, error) {
	response, size := &pb.WatchResponse{}, 0
	query := mvcc.EventQuery{From: r.GetMinModRevision(), To: r.GetMaxModRevision(), Key: r.GetKey(), End: r.GetRangeEnd(), PrevKV: true}
	last, err := store.Events(ctx, query, func(_ int64, events []*mvccpb.Event) (bool, error) {
		response.Events = append(response.Events, events...)
		size += proto.Size(&pb.WatchResponse{Events: events})
		return size < historyBytes, nil
	})
	if errors.Is(err, mvcc.ErrCompacted) {
		return &pb.WatchResponse{CompactRevision: store.CompactedRevision()}, nil
	}
	response.Header = &pb.ResponseHeader{Revision: last}
	return response, err
}
