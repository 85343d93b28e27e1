// Package connpool keeps the connections to members that lead through one SSH connection. A new one
// costs three round trips before its first request.
//
// A connection is used again only while a new one would behave the same. So it is given up when it
// has ended, when a call on it has failed, when the caller has other credentials, and when muster changes the host.
package connpool

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/provision/remote"
)

// Pool has the connections through one host.
type Pool struct {
	host  *remote.Host
	watch sync.Once
	local atomic.Pointer[[]string]

	mu      sync.Mutex
	clients map[string]*connection // by client URL
	plain   *http.Transport
}

type poolKey struct{}

// Through returns the pool of a host. It is emptied when the SSH connection ends.
func Through(host *remote.Host) *Pool {
	p, _ := host.Attached(poolKey{}, &Pool{host: host, clients: map[string]*connection{}}).(*Pool)
	p.watch.Do(func() {
		go func() {
			<-host.Lost()
			p.Reset()
		}()
	})
	return p
}

// Reset gives later callers new connections. Clients that are in use keep working.
func (p *Pool) Reset() {
	p.mu.Lock()
	clients, plain := p.clients, p.plain
	p.clients, p.plain = map[string]*connection{}, nil
	p.mu.Unlock()
	for _, c := range clients {
		c.retire()
	}
	if plain != nil {
		plain.CloseIdleConnections()
	}
}

// HTTP returns the transport for metrics ports.
func (p *Pool) HTTP() http.RoundTripper {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plain == nil {
		p.plain = &http.Transport{DialContext: p.host.DialContext, MaxIdleConnsPerHost: 3}
	}
	return p.plain
}

// Reach returns nil if a process listens at a client URL, and otherwise the error of remote.Host.DialWithin.
// A client would try again for as long as its context lasts. The connection is kept for the next client.
func (p *Pool) Reach(ctx context.Context, at string, config *tls.Config, limit time.Duration) error {
	p.mu.Lock()
	c := p.clients[at]
	p.mu.Unlock()
	if c != nil && c.isOpen() {
		return nil
	}
	u, err := url.Parse(at)
	if err != nil {
		return err
	}
	conn, err := p.DialWithin(ctx, u.Host, limit)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, err = p.add("", at, config, conn); err == nil {
		c.release()
	}
	return err
}

// Client returns a client of the member at a client URL. Call release instead of its Close, with the
// error of its last call.
func (p *Pool) Client(at string, config *tls.Config) (_ *Client, release func(error), err error) {
	return p.ClientAsRoot("", at, config)
}

// ClientAsRoot is Client with the password of etcdclient.Connect.
func (p *Pool) ClientAsRoot(password, at string, config *tls.Config) (_ *Client, release func(error), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[at]
	if c == nil || c.client.Password != password || !sameCertificates(c.config, config) || !c.acquire() {
		if c, err = p.add(password, at, config, nil); err != nil {
			return nil, nil, err
		}
	}
	return &c.client, func(failure error) {
		if failure != nil {
			c.retire()
		}
		c.release()
	}, nil
}

// add returns a new connection that is acquired.
func (p *Pool) add(password, at string, config *tls.Config, first net.Conn) (*connection, error) {
	c, err := connect(password, at, config, p.DialContext, first)
	if err != nil {
		return nil, err
	}
	replaceMaintenance(c.client.Client, p.host.Slow)
	if old := p.clients[at]; old != nil {
		old.retire()
	}
	p.clients[at] = c
	select {
	case <-p.host.Lost(): // no Reset follows
		c.retire()
	default:
	}
	return c, nil
}

func sameCertificates(a, b *tls.Config) bool {
	return a.RootCAs.Equal(b.RootCAs) && slices.EqualFunc(a.Certificates, b.Certificates, func(a, b tls.Certificate) bool {
		return slices.EqualFunc(a.Certificate, b.Certificate, bytes.Equal)
	})
}
