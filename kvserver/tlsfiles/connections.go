package tlsfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"sync"
	"time"
	"weak"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/base/platform"
)

// reviewEvery is how long a connection may outlive its CA.
const reviewEvery = 500 * time.Millisecond

// Connections closes open connections whose CA has left the bundle. The zero value is ready.
type Connections struct {
	// Platform is nil, except in a simulation.
	Platform *platform.Platform

	mu      sync.Mutex
	holders map[holderID]*holder
}

type holderID struct {
	port  *Credentials
	chain string
}

// holder is the other side of all connections with one certificate chain.
type holder struct {
	chain []*x509.Certificate
	// admitted is the time for which the chain is verified: its expiry ends no connection.
	admitted time.Time
	verified *trust
	// conns are weak, so that a port need not report the end of a connection.
	conns map[weak.Pointer[tls.Conn]]bool
}

// Tracker returns the function that a port calls with each connection, after the handshake.
func (c *Connections) Tracker(port *Credentials) func(*tls.Conn) {
	return func(conn *tls.Conn) {
		state := conn.ConnectionState()
		if port.trust == nil || len(state.PeerCertificates) == 0 || port.files.Unverified && len(state.VerifiedChains) == 0 {
			return
		}
		id := holderID{port: port}
		for _, certificate := range state.PeerCertificates {
			id.chain += string(certificate.Raw)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.holders == nil {
			c.holders = map[holderID]*holder{}
		}
		if c.holders[id] == nil {
			c.holders[id] = &holder{chain: state.PeerCertificates, admitted: time.Now(), conns: map[weak.Pointer[tls.Conn]]bool{}}
		}
		c.holders[id].conns[weak.Make(conn)] = true
	}
}

// Run reviews the connections until the context ends.
func (c *Connections) Run(ctx context.Context) {
	for range periodic.Every(ctx.Done(), c.Platform.Interval(reviewEvery)) {
		c.review()
	}
}

func (c *Connections) review() {
	for id, h := range c.open() {
		now := id.port.trust.get()
		if now == h.verified {
			continue
		}
		err := verifyChain(h.chain, x509.VerifyOptions{Roots: now.monitoring, CurrentTime: h.admitted, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		if err == nil {
			h.verified = now
			continue
		}
		c.mu.Lock()
		delete(c.holders, id)
		c.mu.Unlock()
		if closed := h.close(); closed > 0 {
			id.port.trust.logger.Warn("closed connections whose certificate is no longer trusted", "name", h.chain[0].Subject.CommonName, "connections", closed, "error", err)
		}
	}
}

// open forgets the connections that are gone, and returns the holders of the others.
func (c *Connections) open() map[holderID]*holder {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.holders, func(_ holderID, h *holder) bool {
		maps.DeleteFunc(h.conns, func(conn weak.Pointer[tls.Conn], _ bool) bool { return conn.Value() == nil })
		return len(h.conns) == 0
	})
	return maps.Clone(c.holders)
}

// close closes the sockets: TLS would wait to send its last message to a client that does not read.
func (h *holder) close() (closed int) {
	for pointer := range h.conns {
		if conn := pointer.Value(); conn != nil && conn.NetConn().Close() == nil {
			closed++
		}
	}
	return closed
}

func verifyChain(chain []*x509.Certificate, options x509.VerifyOptions) error {
	options.Intermediates = x509.NewCertPool()
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(options)
	return err
}
