package gateway

import (
	"context"
	"net/http"

	"google.golang.org/grpc"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
)

// exchange is the memory of one HTTP request or websocket: of its body, and of its responses.
type exchange struct {
	*intake.Body
	responses *budget.Writer
	ctx       context.Context
	cancel    context.CancelFunc
}

type exchangeKey struct{}

// counted gives each request its exchange.
func counted(next http.Handler, responses *budget.Budget, maxJSON int64) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e := &exchange{Body: intake.NewBody(w, r, maxJSON), responses: responses.NewWriter(w, r)}
		defer e.Close() //nolint:errcheck // it has no error
		defer e.responses.Close()
		_, e.responses.Whole = w.(*socketWriter)
		e.ctx, e.cancel = context.WithCancel(context.WithValue(r.Context(), exchangeKey{}, e))
		defer e.cancel()
		r = r.WithContext(e.ctx)
		r.Body = e
		next.ServeHTTP(e.responses, r)
	})
}

// receive passes a unary request on, and takes over the hold of a read.
func receive(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	e := ctx.Value(exchangeKey{}).(*exchange)
	if err := e.Refusal(); err != nil { // after the request was decoded, while the rest of the body was awaited
		return err
	}
	e.Arrived()
	defer e.Release() // a client that does not read its response must not keep others from sending
	ctx, take := e.responses.Receive(ctx)
	defer take()
	return invoke(ctx, method, request, reply, conn, options...)
}
