package rpcserver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A request that arrives after a pause of the process has its whole time.
func TestLimitAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 7 * time.Second
		server := New(Config{})
		server.cancel() // a paused process has no ticks
		<-time.After(time.Minute)
		s := &stream{conn: &conn{server: server}}
		s.Limit(limit)
		if s.call.expire(time.Now().Add(limit - tick)); s.Err() != nil {
			t.Fatalf("the request ended before its limit: %v", s.Err())
		}
		if s.call.expire(time.Now().Add(limit + 2*tick)); !errors.Is(s.Err(), context.DeadlineExceeded) {
			t.Fatalf("after its limit the request has the error %v", s.Err())
		}
	})
}
