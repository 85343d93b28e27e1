package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// budgetStep is how many bytes are charged at once, and reported as sent at once.
const budgetStep = 64 << 10

// budgetResponses returns the innermost interceptor. It turns a large response into a
// *budget.Response.
func budgetResponses(responses *budget.Budget) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if !isRead(request) {
			response, err := handle(ctx, request)
			return chargeWrite(ctx, responses, response), err
		}
		var response any
		hold, err := metered(ctx, responses, false, func(ctx context.Context) (err error) {
			response, err = handle(ctx, request)
			return err
		})
		if hold == nil {
			return response, err
		}
		if hold.PassOn() {
			return response, nil
		}
		return withHold(ctx, response, hold), nil
	}
}

// metered runs a read, and returns its hold on the budget: nil after an error, or if it needs none. A read
// that has to wait is run again, so it holds nothing of the store meanwhile.
func metered(ctx context.Context, responses *budget.Budget, isLarge bool, run func(context.Context) error) (*budget.Hold, error) {
	if responses == nil {
		return nil, run(ctx)
	}
	read := &meteredRead{Context: ctx, budget: responses, isLarge: isLarge}
	err := run(read)
	for read.refused {
		if err := read.hold.Wait(ctx); err != nil {
			return nil, wireError(err)
		}
		read.uncharged, read.refused = 0, false
		err = run(read)
	}
	if read.hold == nil {
		return nil, err
	}
	if err != nil {
		read.hold.Release()
		return nil, err
	}
	read.hold.Built()
	return read.hold, nil
}

// isFree reports whether a response needs no share. A client that leaves many unread gets less for free.
func isFree(ctx context.Context, memory int) bool {
	const congestedFree = 4 << 10
	return memory < congestedFree || memory < budget.Free && !rpcserver.Congested(ctx)
}

// chargeWrite counts the response of a write that has returned many keys.
func chargeWrite(ctx context.Context, responses *budget.Budget, response any) any {
	if memory := budget.MemoryOf(response); !isFree(ctx, memory) {
		return withHold(ctx, response, responses.Charge(budget.Connection(ctx), nil, int64(memory)))
	}
	return response
}

func withHold(ctx context.Context, response any, hold *budget.Hold) *budget.Response {
	if conn, ok := connectionOf(ctx); ok {
		hold.ReleaseAfter(conn) // grpc-go does not free the buffers of a closed connection
	}
	return &budget.Response{Message: response, Hold: hold}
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
	isLarge   bool         // a later part of a stream
	hold      *budget.Hold // nil while the read is free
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
	r.uncharged += bytes
	switch {
	case r.hold == nil && isFree(r.Context, r.uncharged):
		return nil
	case r.hold == nil && r.isLarge:
		r.hold = r.budget.HoldPart(budget.Connection(r))
	case r.hold == nil:
		r.hold = r.budget.HoldFor(r)
	case r.uncharged < budgetStep:
		return nil
	}
	if r.refused || !r.hold.Grow(int64(r.uncharged)) {
		r.refused = true
		return budget.ErrOverBudget
	}
	r.uncharged = 0
	return nil
}
