// Package simulation runs whole members inside one bubble of testing/synctest. ../DESIGN.md says what differs from real processes.
package simulation

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// host is a loopback address, although no socket is real.
const host = "127.0.0.1"

// Options describe a World.
type Options struct {
	Dir string // for certificates and restores
	TLS bool
	// Slowdown multiplies the election timeout, and is that of platform.Platform.
	Slowdown int
	// BackupEvery is 0 for the default.
	BackupEvery time.Duration
}

// World has the sockets of one cluster, its certificates, and the bucket of its backup. It is a cluster.Simulator.
type World struct {
	Bucket *Bucket

	options   Options
	authority *authority // nil without TLS
	outside   *process   // owns the sockets of clients, proxies and the bucket
	listeners sync.Map   // by address
}

// New must be called inside the bubble.
func New(options Options) (_ *World, err error) {
	w := &World{options: options, outside: newProcess("")}
	if err := os.MkdirAll(options.Dir, 0o700); err != nil {
		return nil, err
	}
	if options.TLS {
		if w.authority, err = newAuthority(options.Dir); err != nil {
			return nil, fmt.Errorf("create the certificates: %w", err)
		}
	}
	w.Bucket, err = newBucket(w)
	return w, err
}

// Scheme implements cluster.Simulator.
func (w *World) Scheme() string {
	if w.options.TLS {
		return "https"
	}
	return "http"
}

// Host implements cluster.Simulator.
func (*World) Host() string { return host }

// Origin implements cluster.Simulator.
func (*World) Origin(accepted net.Conn, _ []byte) (string, error) {
	return accepted.(*socket).peer.owner.name, nil
}

// Listen implements proxy.Sockets.
func (w *World) Listen(address string) (net.Listener, error) { return w.listen(w.outside, address) }

// Dial implements proxy.Sockets. The connection to the proxy has had the latency.
func (w *World) Dial(address string) (net.Conn, error) { return w.connect(w.outside, address, 0) }

// DialClient implements cluster.Simulator.
func (w *World) DialClient(ctx context.Context, address string) (net.Conn, error) {
	conn, err := w.dialer(w.outside)(ctx, "tcp", address)
	if err != nil || w.authority == nil {
		return conn, err
	}
	return tls.Client(conn, w.authority.client.Load()), nil
}

// RenewCertificates replaces the files of the running members. A certificate lasts three days.
func (w *World) RenewCertificates() error { return w.authority.renew() }

func (w *World) dialer(from *process) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		<-time.After(networkLatency)
		if !from.survives() {
			return nil, socketError("dial", net.ErrClosed)
		}
		return w.connect(from, address, networkLatency)
	}
}

func (w *World) connect(from *process, address string, latency time.Duration) (net.Conn, error) {
	if found, ok := w.listeners.Load(address); ok {
		if conn := found.(*listener).connect(from, latency); conn != nil {
			return conn, nil
		}
	}
	return nil, socketError("dial", syscall.ECONNREFUSED)
}

func (w *World) listen(owner *process, address string) (net.Listener, error) {
	l, err := newListener(owner, address)
	if err != nil {
		return nil, err
	}
	w.listeners.Store(address, l)
	return l, nil
}
