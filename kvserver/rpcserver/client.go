package rpcserver

import (
	"context"
	"math"
	"net"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

type requestKey struct{}

// Value implements context.Context.
func (s *stream) Value(key any) any {
	if key == (requestKey{}) {
		return s
	}
	return s.call.Value(key)
}

// Client is the other end of one connection. It can be the key of a map.
type Client struct{ conn *conn }

// GoClient returns the client of a request, if its connection to this server has the settings of
// grpc-go. The user agent alone does not tell that, because proxies pass it on.
//
// Deprecated: musterd treats all clients alike.
func GoClient(ctx context.Context) (_ Client, ok bool) {
	s, ok := ctx.Value(requestKey{}).(*stream)
	if !ok || s.conn.setsPush {
		return Client{}, false
	}
	return Client{s.conn}, true
}

// Addr returns the address of the client.
func (c Client) Addr() net.Addr { return c.conn.raw.RemoteAddr() }

// Refuse ends the request of ctx as not processed (REFUSED_STREAM). The result of its handler is dropped.
func (c Client) Refuse(ctx context.Context) {
	c.conn.reset(ctx.Value(requestKey{}).(*stream).id, http2.ErrCodeRefusedStream)
}

// EndWaits lets the time of Limit end at the next tick, for the running requests of the methods.
func (c Client) EndWaits(methods ...string) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	for _, s := range c.conn.streams {
		s.mu.Lock()
		if !s.limit.IsZero() && slices.Contains(methods, s.head.path) {
			s.limit = time.Now()
		}
		s.mu.Unlock()
	}
}

// roundTripPing differs from the ping of keepAlive.
var roundTripPing = [8]byte{1}

// RoundTrip waits until the client has read all earlier frames, and returns false if the connection
// ends first. Calls must not overlap.
func (c Client) RoundTrip() bool {
	c.conn.mu.Lock()
	c.conn.output.ping(false, roundTripPing)
	c.conn.flushLater()
	c.conn.mu.Unlock()
	select {
	case <-c.conn.pong:
		return true
	case <-c.conn.ctx.Done():
		return false
	}
}

// GoAway asks the client to use a new connection. Requests that still arrive on this one are handled.
func (c Client) GoAway() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if !c.conn.draining { // a second GOAWAY must not raise the last stream
		c.conn.output.goAway(math.MaxInt32, http2.ErrCodeNo)
		c.conn.flushLater()
	}
}
