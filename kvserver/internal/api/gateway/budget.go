package gateway

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
)

// jsonFactor is about how many times its size a message takes when it is decoded and made into JSON.
const jsonFactor = 3

// budgetedWriter keeps a share of the budget until the JSON of a large message is written.
type budgetedWriter struct {
	http.ResponseWriter
	budget *budget.Budget
	conn   string       // the address of the client
	hold   *budget.Hold // of the next Write; nil for a small message

	mu    sync.Mutex
	ended bool // the ResponseWriter must not be used any more
}

func (g *Gateway) budgeted(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.Responses != nil {
			budgeted := &budgetedWriter{ResponseWriter: w, budget: g.Responses, conn: r.RemoteAddr}
			defer budgeted.end()
			w, r = budgeted, r.WithContext(context.WithValue(r.Context(), writerKey{}, budgeted))
		}
		next.ServeHTTP(w, r)
	})
}

type writerKey struct{}

// receive takes over the hold of a read.
func receive(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	if w, ok := ctx.Value(writerKey{}).(*budgetedWriter); ok {
		var receiver *budget.Receiver
		ctx, receiver = w.budget.Receive(ctx, w.conn)
		defer func() { w.hold = receiver.Take() }()
	}
	return invoke(ctx, method, request, reply, conn, options...)
}

// charge is called before each message is made into JSON. It counts those that have no hold yet.
func charge(_ context.Context, to http.ResponseWriter, message proto.Message) error {
	w, ok := to.(*budgetedWriter)
	if memory := jsonFactor * proto.Size(message); ok && w.hold == nil && memory > budget.Free {
		w.hold = w.budget.Charge(w.conn, w, int64(memory))
	}
	return nil
}

// Write implements http.ResponseWriter.
func (w *budgetedWriter) Write(text []byte) (written int, _ error) {
	if w.hold == nil {
		return w.ResponseWriter.Write(text)
	}
	defer w.release()
	w.hold.Sending(len(text))
	w.hold.OnStall(w.abort)
	step := pipeBytes
	if _, isSocket := w.ResponseWriter.(*socketWriter); isSocket {
		step = max(step, len(text))
	}
	for part := range slices.Chunk(text, step) {
		n, err := w.ResponseWriter.Write(part)
		if written += n; err != nil {
			return written, err
		}
		w.hold.Sent(n)
	}
	return written, nil
}

// Unwrap is for http.ResponseController.
func (w *budgetedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *budgetedWriter) abort() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ended {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now()) // the connection may be closed
	}
}

func (w *budgetedWriter) release() {
	if w.hold != nil {
		w.hold.Release()
		w.hold = nil
	}
}

func (w *budgetedWriter) end() {
	w.release()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
}
