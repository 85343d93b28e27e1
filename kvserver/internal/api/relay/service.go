package relay

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/watch"
)

// These methods give a slow member the events for its watchers. They use etcd's messages, and check no rights.
const (
	// FollowMethod sends each new revision. The header has the last one, also if its events are left out.
	FollowMethod = "/muster.Relay/Follow"
	// HistoryMethod returns the first events in a range of keys and revisions, with their previous
	// versions unless KeysOnly is set. The header has the last revision that was read.
	HistoryMethod = "/muster.Relay/History"
	// previousMethod returns the previous versions of the first events of the request.
	previousMethod = "/muster.Relay/Previous"
)

// historyBytes is about the size of one response.
const historyBytes = 1 << 20

// RegisterEvents adds the methods to the server for members.
func RegisterEvents(server grpc.ServiceRegistrar, store watch.Source, watches *watch.Registry, responses *budget.Budget) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "muster.Relay",
		Methods: []grpc.MethodDesc{{
			MethodName: "History",
			Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // gRPC's order
				request := &pb.RangeRequest{}
				if err := decode(request); err != nil {
					return nil, err
				}
				response, err := history(ctx, store, request)
				if err != nil {
					return nil, err
				}
				return charged(ctx, responses, response), nil
			},
		}, {
			MethodName: "Previous",
			Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // gRPC's order
				request := &pb.WatchResponse{}
				if err := decode(request); err != nil {
					return nil, err
				}
				return previous(ctx, store, request.GetEvents())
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
	response, size := &pb.WatchResponse{CompactRevision: store.CompactedRevision()}, 0
	query := mvcc.EventQuery{From: r.GetMinModRevision(), To: r.GetMaxModRevision(), Key: r.GetKey(), End: r.GetRangeEnd(), PrevKV: !r.GetKeysOnly()}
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

// charged counts the events of a large revision in the budget, as for a watcher of this member.
func charged(ctx context.Context, responses *budget.Budget, response *pb.WatchResponse) any {
	size := proto.Size(response)
	if size <= budget.Free {
		return response
	}
	hold := responses.Charge(budget.Connection(ctx), nil, 2*int64(size)) // with its encoding
	time.AfterFunc(time.Minute, hold.Release)                            // grpc-go does not free the buffers of a closed connection
	return &budget.Response{Message: response, Hold: hold}
}

func previous(ctx context.Context, store watch.Source, events []*mvccpb.Event) (*pb.WatchResponse, error) {
	response, size, current := &pb.WatchResponse{}, 0, store.Revision()
	for _, event := range events {
		if size >= historyBytes || event.GetKv() == nil || event.Kv.ModRevision > current {
			break
		}
		if err := store.AddPrevious(ctx, event); err != nil {
			return nil, err
		}
		response.Events = append(response.Events, &mvccpb.Event{PrevKv: event.PrevKv})
		size += proto.Size(event.PrevKv)
	}
	response.CompactRevision = store.CompactedRevision()
	return response, nil
}
