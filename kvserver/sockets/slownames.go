package sockets

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// slowName is the time for a connection from which the address of its name is remembered.
	slowName = 500 * time.Millisecond
	// rememberFor is short, because a name can move to another machine.
	rememberFor = 30 * time.Second
)

// slowNames lets members connect although a lookup takes longer than their timeouts, as behind a dead first
// name server. An attempt goes on after its caller has given up, and the next ones use its address.
type slowNames struct {
	found sync.Map // an IP:PORT for each NAME:PORT
}

var names slowNames

func (s *slowNames) dial(ctx context.Context, at string, dial func(ctx context.Context, at string) (net.Conn, error)) (net.Conn, error) {
	if address, known := s.found.Load(at); known {
		conn, err := dial(ctx, address.(string))
		if err != nil && !errors.Is(err, context.Canceled) {
			s.found.Delete(at)
		}
		return conn, err
	}
	results := make(chan dialed)
	go func() {
		begun := time.Now()
		patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), OpenTimeout)
		defer cancel()
		conn, err := dial(patient, at)
		if err == nil && time.Since(begun) > slowName {
			s.found.Store(at, conn.RemoteAddr().String())
			time.AfterFunc(rememberFor, func() { s.found.Delete(at) })
		}
		dialed{conn, err}.deliver(ctx, results)
	}()
	select {
	case r := <-results:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
