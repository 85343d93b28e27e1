package sockets

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
)

// A connection whose first packet was lost does not have to be waited for.
func TestAnotherAttemptConnects(t *testing.T) {
	var attempts atomic.Int32
	ended := make(chan struct{})
	ours, theirs := net.Pipe()
	defer theirs.Close()
	conn, err := Connect(t.Context(), "member", func(ctx context.Context, _, _ string) (net.Conn, error) {
		if attempts.Add(1) == 1 {
			<-ctx.Done()
			close(ended)
			return nil, ctx.Err()
		}
		return ours, nil
	})
	if err != nil || conn != ours {
		t.Fatalf("%v, %v", conn, err)
	}
	<-ended
	refused := errors.New("refused")
	if _, err := Connect(t.Context(), "member", func(context.Context, string, string) (net.Conn, error) { return nil, refused }); !errors.Is(err, refused) {
		t.Errorf("%v, want what the first attempt says", err)
	}
}
