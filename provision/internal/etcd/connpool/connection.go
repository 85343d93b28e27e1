package connpool

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/etcdclient"
)

// Client is a client of one member.
type Client struct {
	*clientv3.Client
	expires atomic.Int64
}

// Expires returns the end of the certificate that the member has shown last.
func (c *Client) Expires() time.Time { return time.Unix(c.expires.Load(), 0).UTC() }

// Direct is Pool.Client for a connection without SSH, which is not kept.
func Direct(at string, config *tls.Config, dial etcdclient.Dial) (_ *Client, release func(error), err error) {
	c, err := connect("", at, config, dial, nil)
	if err != nil {
		return nil, nil, err
	}
	c.retire()
	return &c.client, func(error) { c.release() }, nil
}

// connection is a client with its users. It is closed when it is retired and has none. Otherwise gRPC
// would keep dialing a stopped member, and pause for up to a second when that is back.
type connection struct {
	client Client
	config *tls.Config

	mu              sync.Mutex
	first           net.Conn // dialed in advance, until gRPC takes it
	users           int
	dialed, retired bool
}

func connect(password, at string, config *tls.Config, dial etcdclient.Dial, first net.Conn) (_ *connection, err error) {
	c := &connection{config: config, first: first, users: 1}
	config = config.Clone()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		c.client.expires.Store(state.PeerCertificates[0].NotAfter.Unix())
		return nil
	}
	c.client.Client, err = etcdclient.Connect(password, at, config,
		func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			if conn = c.takeFirst(); conn == nil {
				if conn, err = dial(ctx, network, address); err != nil {
					c.retire()
					return nil, err
				}
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.dialed = true
			return endingConn{conn, c.retire}, nil
		})
	if err != nil {
		c.close()
		return nil, err
	}
	c.client.ActiveConnection().Connect()
	return c, nil
}

func (c *connection) takeFirst() (first net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first, c.first = c.first, nil
	return first
}

func (c *connection) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dialed && !c.retired
}

func (c *connection) acquire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.retired {
		c.users++
	}
	return !c.retired
}

func (c *connection) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.users--; c.users == 0 && c.retired {
		go c.close()
	}
}

func (c *connection) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.users == 0 && !c.retired {
		go c.close() // gRPC may be the caller, and Close waits for it
	}
	c.retired = true
}

func (c *connection) close() {
	if c.client.Client != nil {
		_ = c.client.Close() // nothing is lost
	}
	if first := c.takeFirst(); first != nil {
		_ = first.Close()
	}
}

// endingConn reports that gRPC has given up the connection.
type endingConn struct {
	net.Conn
	ended func()
}

func (c endingConn) Close() error {
	c.ended()
	return c.Conn.Close()
}
