package etcdapi

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/machine/auth"
	"muster/kvserver/internal/store/mvcc"
)

// chunkBytes is about how many bytes of keys and values one message of a stream
// has; a single larger one still fits.
const chunkBytes = 512 << 10

var errStreamSorted = status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")

// RangeStream implements etcdserverpb.KVServer. Whatever the range has, this
// member reads one chunk while it sends another, and holds nothing of the store while it
// waits for the client: when the history is compacted meanwhile, the stream
// ends with ErrCompacted.
func (s *kvService) RangeStream(r *pb.RangeRequest, stream grpc.ServerStreamingServer[pb.RangeStreamResponse]) error {
	if err := checkRangeStream(r); err != nil {
		return wireError(err)
	}
	ctx := stream.Context()
	var err error
	route := s.relay.Route()
	if !relays(ctx, route) {
		err = s.awaitRelayableRead(ctx, r.GetSerializable())
		route = s.relay.Route()
	}
	if relays(ctx, route) {
		if err := route.Range(ctx, s.describe(ctx), r, stream.Send); !errors.Is(err, relay.ErrNotSent) {
			return err
		}
		err = s.awaitRead(ctx, r.GetSerializable())
	}
	if err != nil {
		return wireError(err)
	}
	err = s.permittedRead(ctx, func(rights auth.Rights) error {
		return rights.Read(r.GetKey(), r.GetRangeEnd())
	}, func() error {
		return s.streamRange(ctx, r, stream)
	})
	if err != nil {
		return wireError(err)
	}
	return nil
}

// checkRangeStream is machine.CheckRange, and refuses in etcd's words what
// needs all of a range at once.
func checkRangeStream(r *pb.RangeRequest) error {
	if err := machine.CheckRange(r); err != nil {
		return err
	}
	inKeyOrder := r.GetSortOrder() == pb.RangeRequest_ASCEND && r.GetSortTarget() == pb.RangeRequest_KEY
	if r.GetSortOrder() != pb.RangeRequest_NONE && !inKeyOrder {
		return errStreamSorted
	}
	if r.GetMinModRevision() != 0 || r.GetMaxModRevision() != 0 || r.GetMinCreateRevision() != 0 || r.GetMaxCreateRevision() != 0 {
		return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	}
	return nil
}

// streamRange sends the range at one revision. Only the last message has the
// header, the count of all keys, and whether the limit left any out.
func (s *kvService) streamRange(ctx context.Context, r *pb.RangeRequest, stream grpc.ServerStream) error {
	if r.GetCountOnly() {
		counted, err := s.store.Range(ctx, r)
		if err != nil {
			return err
		}
		response := &pb.RangeResponse{Header: s.stamp(counted.GetHeader()), Count: counted.GetCount()}
		return stream.SendMsg(&pb.RangeStreamResponse{RangeResponse: response})
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	list := streamedList{kvService: s, asked: r, rest: proto.CloneOf(r)}
	part, ahead := list.read(ctx), make(chan listPart, 1)
	for part.err == nil && !part.last {
		go func() { ahead <- list.read(ctx) }()
		if err := part.send(stream); err != nil {
			cancel()
			(<-ahead).release()
			return err
		}
		part = <-ahead
	}
	return part.send(stream)
}

// listPart is one message of a RangeStream, or the error that ends the stream.
type listPart struct {
	message any
	hold    *budget.Hold // may be nil
	last    bool
	err     error
}

func (p listPart) send(stream grpc.ServerStream) error {
	if p.err != nil {
		return p.err
	}
	err := stream.SendMsg(p.message)
	if err != nil {
		p.release()
	}
	return err
}

func (p listPart) release() {
	if p.hold != nil {
		p.hold.Release()
	}
}

// streamedList is the progress of a RangeStream.
type streamedList struct {
	*kvService
	asked, rest     *pb.RangeRequest
	revision, count int64 // of the header, and of the keys so far
}

// read returns the next message when the budget has room for it.
func (l *streamedList) read(ctx context.Context) (p listPart) {
	p.hold, p.err = metered(ctx, l.responses, l.count > 0, func(ctx context.Context) (err error) {
		p.message, p.last, err = l.next(ctx)
		return err
	})
	if p.hold != nil {
		p.message = withHold(ctx, p.message, p.hold)
	}
	return p
}

// next returns the next message. It can be repeated if the budget has refused the chunk.
func (l *streamedList) next(ctx context.Context) (message any, last bool, _ error) {
	r, rest := l.asked, l.rest
	chunk, encoded, err := l.readChunk(ctx, rest)
	if err != nil {
		return nil, false, err
	}
	got := int64(len(chunk.KeyValues) + chunk.Encoded)
	// A target without an order sorts, too. etcd accepts that and sorts each message, so that keys
	// are left out or come twice. Its answer is certain to be right only for a single key.
	if r.GetSortTarget() != pb.RangeRequest_KEY && (got > 1 || chunk.Next != nil) {
		return nil, false, errStreamSorted
	}
	if l.revision == 0 {
		l.revision = chunk.Revision
		if rest.GetRevision() <= 0 {
			rest.Revision = chunk.Revision
		}
	}
	l.count += got
	response := &pb.RangeResponse{Kvs: chunk.KeyValues}
	last = chunk.Next == nil || r.GetLimit() > 0 && got == rest.GetLimit()
	rest.Key, rest.Limit = chunk.Next, rest.GetLimit()-got
	if last {
		response.Header, response.Count, response.More = l.stamp(&pb.ResponseHeader{Revision: l.revision}), l.count, chunk.Next != nil
	}
	if response.GetMore() {
		count := &pb.RangeRequest{Key: rest.GetKey(), RangeEnd: r.GetRangeEnd(), Revision: rest.GetRevision(), CountOnly: true}
		left, err := l.store.Range(ctx, count)
		if err != nil {
			return nil, false, err
		}
		response.Count += left.GetCount()
	}
	if encoded == nil {
		return &pb.RangeStreamResponse{RangeResponse: response}, last, nil
	}
	return encoded, last, encoded.Merge(response)
}

type chunkEncoder interface {
	EncodedChunk(ctx context.Context, r *pb.RangeRequest, maxBytes int, keys mvcc.Fields) (mvcc.Chunk, error)
}

// rangeResponseField is the number of RangeStreamResponse.range_response (rpc.proto).
const rangeResponseField = 1

// readChunk also returns the encoded keys, if the stream takes them.
func (s *kvService) readChunk(ctx context.Context, r *pb.RangeRequest) (mvcc.Chunk, *rpcserver.Encoded, error) {
	if s.chunks == nil {
		chunk, err := s.store.Chunk(ctx, r, chunkBytes)
		return chunk, nil, err
	}
	encoded := rpcserver.NewEncodedField(rangeResponseField)
	chunk, err := s.chunks.EncodedChunk(ctx, r, chunkBytes, encoded)
	return chunk, encoded, err
}
