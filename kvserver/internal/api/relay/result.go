package relay

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"muster/kvserver/internal/api/relay/relaypb"
	"muster/kvserver/internal/store/machine"
)

const resultMethod = "/muster.Results/Result"

// Propose is that of the replica. If the member begins to relay before it has applied the write, it also
// asks the healthy member for the response. The write is sent again only if that member proves its loss.
func (r *Relay) Propose(ctx context.Context, request *pb.InternalRaftRequest) (machine.Outcome, error) {
	return r.member.ProposeAsking(ctx, request, r.begins(), r.ask)
}

// askResult fills in the response, and returns false if ctx ends first.
func (r *Relay) askResult(ctx context.Context, id, after uint64, response proto.Message, absentBefore func(term uint64)) bool {
	for pause := checkInterval / 2; ; pause = min(2*pause, time.Second) {
		if route := r.Route(); route.Relays() {
			err := route.conn.Invoke(ctx, resultMethod, &relaypb.ResultRequest{Id: id, After: after}, response)
			if err == nil {
				raise(&r.seen, response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader().GetRevision())
				return true
			}
			for _, detail := range status.Convert(err).Details() {
				if term, ok := detail.(*wrapperspb.UInt64Value); ok {
					absentBefore(term.GetValue())
				}
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
}

// RegisterResults adds the method that answers with a receipt of the store to the server for members.
func RegisterResults(server grpc.ServiceRegistrar, store *machine.Machine) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "muster.Results",
		Methods: []grpc.MethodDesc{{
			MethodName: "Result",
			Handler: func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // gRPC's order
				request := &relaypb.ResultRequest{}
				if err := decode(request); err != nil {
					return nil, err
				}
				response, absentBefore := store.Receipt(request.GetId(), request.GetAfter())
				if response != nil {
					return response, nil
				}
				missing, err := status.New(codes.NotFound, "this member has no response to the write").WithDetails(wrapperspb.UInt64(absentBefore))
				return nil, cmp.Or(err, missing.Err())
			},
		}},
	}, nil)
}
