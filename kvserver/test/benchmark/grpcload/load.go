// Package grpcload sends many gRPC requests with little processor time, so that a measurement on one machine
// shows the server and not the client.
package grpcload

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Load is a number of unary requests, without TLS.
type Load struct {
	// TLS is nil for plain connections.
	TLS       *tls.Config
	Endpoints []string // host:port; the connections are spread over them
	Conns     int
	Streams   int // requests that each connection has open at once
	Total     int
	Method    string // as in /package.Service/Method
	// Request appends an encoded message to the buffer. It is called by all connections at once.
	Request func(buffer []byte) []byte
	// Least is how many bytes each response must have.
	Least int
}

// Result is what the requests took.
type Result struct {
	PerSecond float64
	P99       time.Duration
}

// Run sends the requests. Every one must succeed.
func (l Load) Run(ctx context.Context) (Result, error) {
	conns := make([]*conn, 0, l.Conns)
	defer func() {
		for _, c := range conns {
			_ = c.net.Close()
		}
	}()
	left := new(atomic.Int64)
	left.Store(int64(l.Total))
	for i := range l.Conns {
		c, err := dial(ctx, l, l.Endpoints[i%len(l.Endpoints)], left)
		if err != nil {
			return Result{}, err
		}
		conns = append(conns, c)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := time.Now()
	var running sync.WaitGroup
	for _, c := range conns {
		running.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = c.net.Close() })()
			if err := c.run(); err != nil {
				cancel(fmt.Errorf("%s of %s: %w", l.Method, c.net.RemoteAddr(), err))
			}
		})
	}
	running.Wait()
	took := time.Since(begun)
	if err := context.Cause(ctx); err != nil {
		return Result{}, err
	}

	var latencies []time.Duration
	for _, c := range conns {
		latencies = append(latencies, c.latencies...)
	}
	if len(latencies) != l.Total || l.Total == 0 {
		return Result{}, errors.New("not every request was sent")
	}
	slices.Sort(latencies)
	return Result{
		PerSecond: float64(l.Total) / took.Seconds(),
		P99:       latencies[(len(latencies)-1)*99/100],
	}, nil
}
