package relay

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
)

var (
	// ErrNotSent says that the other member has not received the request.
	ErrNotSent = errors.New("no connection to the healthy member")
	// ErrUnknown is for a client whose request may have had its effect. No client repeats a write after it.
	ErrUnknown = rpctypes.ErrGRPCTimeoutDueToConnectionLost
)

// sizeKey announces a large response.
const sizeKey = "muster-size"

// open sends the requests of one call.
func (t *Route) open(ctx context.Context, method string, requests ...any) (grpc.ClientStream, error) {
	stream, err := t.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: len(requests) > 1, ServerStreams: true}, method)
	if err != nil {
		return nil, ErrNotSent
	}
	for _, request := range requests {
		_ = stream.SendMsg(request) // RecvMsg has the cause
	}
	_ = stream.CloseSend() // never fails
	return stream, nil
}

func (t *Route) openFor(ctx context.Context, from Caller, method string, requests ...any) (grpc.ClientStream, error) {
	from.Revision = max(from.Revision, t.relay.Seen())
	stream, err := t.open(from.attach(ctx), method, requests...)
	if err == nil {
		t.relay.count()
	}
	return stream, err
}

// forClient keeps the errors of the other member, and hides those of the connection to it. Clients
// take some of those for proof that they may repeat a write.
func forClient(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	switch s := status.Convert(err); s.Code() {
	case codes.Unavailable, codes.Canceled, codes.Internal:
		if !strings.HasPrefix(s.Message(), "etcdserver: ") || errors.Is(err, rpctypes.ErrGRPCStopped) {
			return ErrUnknown
		}
	default:
	}
	if errors.Is(err, io.EOF) {
		return ErrUnknown
	}
	return err
}

// Call relays a unary request, and returns a message with the encoding of the response. A large one
// comes with its share of the budget. The response to a read waits for that share.
func (t *Route) Call(ctx context.Context, from Caller, method string, request any, isRead bool) (proto.Message, *budget.Hold, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := t.openFor(ctx, from, method, request)
	if err != nil {
		return nil, nil, err
	}
	header, _ := stream.Header() // RecvMsg has the error
	hold, err := t.relay.reserve(ctx, header, isRead)
	// Every response begins with its header. The other fields stay encoded, as unknown ones.
	response := &pb.CompactionResponse{}
	if err == nil {
		err = stream.RecvMsg(response)
	}
	if err != nil {
		if hold != nil {
			hold.Release()
		}
		return nil, nil, forClient(ctx, err)
	}
	_ = stream.RecvMsg(&pb.CompactionResponse{}) // the end; without it the call would be canceled
	if hold != nil {
		hold.Built()
	}
	raise(&t.relay.seen, response.GetHeader().GetRevision())
	return response, hold, nil
}

// reserve returns nil for a small response.
func (r *Relay) reserve(ctx context.Context, header metadata.MD, mayWait bool) (*budget.Hold, error) {
	if len(header[sizeKey]) == 0 || r.responses == nil {
		return nil, nil
	}
	size, err := strconv.ParseInt(header[sizeKey][0], 10, 64)
	if err != nil {
		return nil, err
	}
	memory := 2 * size // as it arrives, and as it leaves
	if !mayWait {
		return r.responses.Charge(budget.Connection(ctx), nil, memory), nil
	}
	hold := r.responses.Hold(budget.Connection(ctx))
	for !hold.Grow(memory) {
		if err := hold.Wait(ctx); err != nil {
			return nil, err
		}
	}
	return hold, nil
}

// AnnounceSize is the interceptor of the answering member that tells the size of a large response first.
func AnnounceSize(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	response, err := handle(ctx, request)
	message := response
	if large, ok := response.(*budget.Response); ok {
		message = large.Message
	}
	if m, ok := message.(proto.Message); ok && err == nil {
		if size := proto.Size(m); size > streamWindow {
			_ = grpc.SetHeader(ctx, metadata.Pairs(sizeKey, strconv.Itoa(size))) // the slow member has left
		}
	}
	return response, err
}

// Range relays a RangeStream. The error is ErrNotSent as long as the client has got nothing of a failed connection.
func (t *Route) Range(ctx context.Context, from Caller, request *pb.RangeRequest, send func(*pb.RangeStreamResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := t.openFor(ctx, from, pb.KV_RangeStream_FullMethodName, request)
	for begun := false; err == nil; begun = true {
		part := &pb.RangeStreamResponse{}
		if err = stream.RecvMsg(part); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			if err = forClient(ctx, err); !begun && errors.Is(err, ErrUnknown) {
				return ErrNotSent
			}
			return err
		}
		raise(&t.relay.seen, part.GetRangeResponse().GetHeader().GetRevision())
		err = send(part)
	}
	return err
}

// Renew relays the renewals of leases, and returns the responses up to the first error.
func (t *Route) Renew(ctx context.Context, from Caller, ids []int64) (responses []*pb.LeaseKeepAliveResponse, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests := make([]any, len(ids))
	for i, id := range ids {
		requests[i] = &pb.LeaseKeepAliveRequest{ID: id}
	}
	stream, err := t.openFor(ctx, from, pb.Lease_LeaseKeepAlive_FullMethodName, requests...)
	if err != nil {
		return nil, err
	}
	for range ids {
		response := &pb.LeaseKeepAliveResponse{}
		if err := stream.RecvMsg(response); err != nil {
			return responses, forClient(ctx, err)
		}
		raise(&t.relay.seen, response.GetHeader().GetRevision())
		responses = append(responses, response)
	}
	return responses, nil
}

// MayWatch lets the other member check a new watch, and returns its reason for a refusal. Afterwards
// Seen has the revision at which a watch "from now" begins.
func (t *Route) MayWatch(ctx context.Context, from Caller, key, end []byte) (refusal string, _ error) {
	ctx, cancel := t.While(ctx)
	defer cancel()
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: key, RangeEnd: end, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE},
	}}
	from.NeedsLeader = false // the slow member has checked that for the stream
	stream, err := t.openFor(ctx, from, pb.Watch_Watch_FullMethodName, &pb.WatchRequest{RequestUnion: create})
	if err != nil {
		return "", err
	}
	response := &pb.WatchResponse{}
	if err := stream.RecvMsg(response); err != nil {
		return "", err
	}
	raise(&t.relay.seen, response.GetHeader().GetRevision())
	return response.GetCancelReason(), nil
}

// Pause waits a moment before the next attempt, unless the route is replaced.
func (t *Route) Pause(ctx context.Context) error {
	select {
	case <-t.current.Done():
	case <-time.After(checkInterval / 2):
	case <-ctx.Done():
	}
	return ctx.Err()
}
