package budget

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc/metadata"
)

// receiverHeader names a Receiver. Its value is random, so a client cannot name one.
const receiverHeader = "muster-receiver"

// Receiver is a gRPC client in this process that sends the response of a read on in another form. The read counts
// for the connection of the final client, and its hold passes to the receiver. A hold that ended with the gRPC
// response would let the next read begin, however many responses wait for slow clients.
type Receiver struct {
	budget *Budget
	conn   any // of the final client
	name   string
	hold   *Hold // the lock of the budget protects it
}

// receiverFactor is how many times the memory of a gRPC response is needed with the copies of a receiver.
const receiverFactor = 2

// Receive registers a receiver for one unary request, which must be made with the returned context. Call Take after it.
func (b *Budget) Receive(ctx context.Context, conn any) (context.Context, *Receiver) {
	r := &Receiver{budget: b, conn: conn, name: rand.Text()}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.receivers[r.name] = r
	return metadata.AppendToOutgoingContext(ctx, receiverHeader, r.name), r
}

// HoldFor is Hold for the connection of a gRPC request, or for that of its receiver.
func (b *Budget) HoldFor(ctx context.Context) *Hold {
	names := metadata.ValueFromIncomingContext(ctx, receiverHeader)
	h, conn := &Hold{budget: b, class: small}, Connection(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(names) > 0 {
		h.receiver = b.receivers[names[len(names)-1]] // the gateway passes on the headers of its client before its own
	}
	if h.receiver != nil {
		conn = h.receiver.conn
	}
	h.conn = b.join(conn)
	return h
}

// PassOn gives the hold of a built response to its receiver. It returns false for a hold without a receiver.
func (h *Hold) PassOn() bool {
	b, r := h.budget, h.receiver
	if r == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.receivers[r.name] == nil { // its request has ended
		b.release(h)
	} else {
		r.hold, h.owner = h, r // with an owner, the memory returns only with the last byte
	}
	return true
}

// Take ends the registration, and returns the hold; nil if the response has none.
func (r *Receiver) Take() *Hold {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	delete(r.budget.receivers, r.name)
	return r.hold
}
