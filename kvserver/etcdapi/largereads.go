package etcdapi

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"muster/kvserver/internal/budget"
	"muster/kvserver/machine"
	"muster/kvserver/mvcc"
	"muster/kvserver/rpcserver"
)

const (
	// smallRead is the memory that a response may take outside the budget, besides its last key.
	smallRead = 2 << 20
	// budgetStep is how many bytes are charged at once, and reported as sent at once. On a congested
	// connection it replaces smallRead.
	budgetStep = 64 << 10
)

var errOverBudget = errors.New("the memory for large responses is in use")

// budgetReads returns the innermost interceptor. It turns the response of a large read into a
// *budget.Response. A read that has to wait is run again, so it holds nothing of the store meanwhile.
func budgetReads(responses *budget.Budget) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if !isRead(request) {
			return handle(ctx, request)
		}
		read := &meteredRead{Context: ctx, budget: responses}
		response, err := handle(read, request)
		if read.refused {
			if err := read.hold.Wait(ctx); err != nil {
				return nil, wireError(err)
			}
			read.uncharged, read.refused = 0, false
			response, err = handle(read, request)
		}
		if read.hold == nil {
			return response, err
		}
		if err != nil {
			read.hold.Release()
			return nil, err
		}
		read.hold.Built()
		if conn, ok := connectionOf(ctx); ok {
			read.hold.ReleaseAfter(conn) // grpc-go does not free the buffers of a closed connection
		}
		return &budget.Response{Message: response, Hold: read.hold}, nil
	}
}

func isRead(request any) bool {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return true
	case *pb.TxnRequest:
		return machine.TxnIsReadOnly(r)
	}
	return false
}

// meteredRead is the context of a read, and its mvcc.Meter.
type meteredRead struct {
	context.Context
	budget    *budget.Budget
	hold      *budget.Hold // nil while the read is small
	uncharged int
	refused   bool
}

// Value implements context.Context.
func (r *meteredRead) Value(key any) any {
	if key == (mvcc.MeterKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// Collect implements mvcc.Meter.
func (r *meteredRead) Collect(bytes int) error {
	if r.uncharged += bytes; r.uncharged < budgetStep {
		return nil
	}
	if r.hold == nil {
		if r.uncharged-bytes <= smallRead && !rpcserver.Congested(r.Context) {
			return nil
		}
		r.hold = r.budget.Hold()
	}
	if r.refused || !r.hold.Grow(int64(r.uncharged)) {
		r.refused = true
		return errOverBudget
	}
	r.uncharged = 0
	return nil
}

// budgetCodec lets grpc-go send a *budget.Response. grpc-go frees each buffer of a message when it
// has written it, and gives no other sign of progress.
type budgetCodec struct{ encoding.CodecV2 }

// Marshal implements encoding.CodecV2.
func (c budgetCodec) Marshal(message any) (mem.BufferSlice, error) {
	response, ok := message.(*budget.Response)
	if !ok {
		return c.CodecV2.Marshal(message)
	}
	whole, err := c.CodecV2.Marshal(response.Message)
	if err != nil {
		response.Hold.Release()
		return nil, err
	}
	response.Message = nil
	unsent := &unsentParts{whole: whole, hold: response.Hold}
	unsent.count.Add(1)
	defer unsent.Put(nil)
	var parts mem.BufferSlice
	for _, buffer := range whole {
		for part := range slices.Chunk(buffer.ReadOnlyData(), budgetStep) {
			if mem.IsBelowBufferPoolingThreshold(len(part)) { // grpc-go does not report such a part
				parts = append(parts, mem.SliceBuffer(slices.Clone(part)))
				continue
			}
			unsent.count.Add(1)
			parts = append(parts, mem.NewBuffer(&part, unsent))
		}
	}
	return parts, nil
}

// unsentParts is the pool to which grpc-go returns the parts of one response.
type unsentParts struct {
	mem.NopBufferPool
	whole mem.BufferSlice
	hold  *budget.Hold
	count atomic.Int64
}

// Put implements mem.BufferPool.
func (u *unsentParts) Put(*[]byte) {
	u.hold.Progress()
	if u.count.Add(-1) == 0 {
		u.whole.Free()
		u.hold.Release()
	}
}
