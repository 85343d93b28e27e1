// Package rpcserver serves gRPC requests on HTTP/2 connections. It handles frequent methods
// itself, which takes much less processor time than a general HTTP/2 and gRPC server. All other
// requests are passed to an http.Handler, which can be a grpc.Server.
package rpcserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/internal/base/intake"
	"muster/kvserver/internal/base/platform"
)

// Config describes a server. Methods and Others are required.
type Config struct {
	// Methods has the methods that the server handles itself, by their full names.
	Methods Methods
	// Streams has the streaming methods that the server handles itself.
	Streams Streams
	// Prepare adds what handlers derive from the header fields to the context. It is called once for
	// all requests of a connection with the same fields. Nil adds nothing.
	Prepare func(ctx context.Context) context.Context
	// Others gets every other request. Its context has the sender; see Messages.Counted.
	Others http.Handler
	// Intake is the account of the requests; nil is no bound.
	Intake *intake.Account
	// MaxMessage bounds a request in bytes, and MaxHeader its header fields.
	MaxMessage, MaxHeader int
	// MaxStreams bounds the requests in progress on one connection.
	MaxStreams uint32
	// MinPing is the shortest interval in which a client may send pings; 0 allows all.
	MinPing time.Duration
	// An idle client gets a ping after PingInterval, and must respond within PingTimeout. 0 disables
	// these pings.
	PingInterval, PingTimeout time.Duration
	// Sent and Received count the bytes of messages; nil counts nothing.
	Sent, Received func(bytes int)
	// Platform is nil, except in a simulation.
	Platform *platform.Platform
}

func (c *Config) messages() Messages { return Messages{MaxMessage: c.MaxMessage, Received: c.Received} }

// Method handles one unary method. Decode reads the request into a message.
type Method func(ctx context.Context, decode func(message any) error) (response any, err error)

// Methods has methods by their full names, such as /etcdserverpb.KV/Range.
type Methods map[string]Method

// Streams has streaming methods by their full names, such as /etcdserverpb.Watch/Watch.
type Streams map[string]func(stream grpc.ServerStream) error

// Server serves connections until Stop.
type Server struct {
	config  Config
	base    context.Context // of all requests
	cancel  context.CancelFunc
	workers *workers

	mu        sync.Mutex
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
	stopping  bool
	stopped   sync.Once
	serving   sync.WaitGroup // connections
}

// New returns a server.
func New(config Config) *Server {
	s := &Server{config: config, workers: &workers{}, listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{}}
	s.base, s.cancel = context.WithCancel(context.Background())
	go s.expire()
	return s
}

// Serve accepts connections until the listener or the server is closed. Accepted connections may
// have a method TLS, which returns the state of a TLS handshake that is done.
func (s *Server) Serve(listener net.Listener) error {
	s.mu.Lock()
	if s.stopping {
		s.mu.Unlock()
		return errors.Join(net.ErrClosed, listener.Close())
	}
	s.listeners[listener] = struct{}{}
	s.mu.Unlock()
	for {
		raw, err := listener.Accept()
		if err != nil {
			return err
		}
		c := newConn(s, raw)
		s.mu.Lock()
		if s.stopping {
			s.mu.Unlock()
			_ = raw.Close()
			continue
		}
		s.conns[c] = struct{}{}
		s.serving.Add(1)
		s.mu.Unlock()
		go func() {
			defer s.serving.Done()
			c.serve()
			s.mu.Lock()
			delete(s.conns, c)
			s.mu.Unlock()
		}()
	}
}

// Stop closes the listeners, refuses new requests, and waits until the requests in progress have
// ended. When ctx ends, it closes the remaining connections.
func (s *Server) Stop(ctx context.Context) {
	s.mu.Lock()
	s.stopping = true
	for listener := range s.listeners {
		_ = listener.Close()
	}
	for c := range s.conns {
		go c.drain()
	}
	s.mu.Unlock()
	ended := make(chan struct{})
	go func() { s.serving.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
		s.mu.Lock()
		for c := range s.conns {
			_ = c.raw.Close()
		}
		s.mu.Unlock()
		s.cancel()
		<-ended
	}
	s.cancel()
	s.stopped.Do(s.workers.stop)
}

// tlsState returns the state of the TLS handshake of a connection, nil without TLS.
func tlsState(raw net.Conn) *tls.ConnectionState {
	if secured, ok := raw.(interface{ TLS() *tls.ConnectionState }); ok {
		return secured.TLS()
	}
	return nil
}
