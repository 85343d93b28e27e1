// Package membership asks the members of a cluster for their state and changes who is a
// member: it adds, promotes, updates and removes members and verifies the result. It never
// takes more members away than the quorum allows.
package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/step/service"
)

const (
	// CallTimeout bounds one question to one member, without the time on the link to its host.
	CallTimeout = 5 * time.Second
	// callsOfATry bounds one try of several questions, of which one may go to a member that
	// does not answer.
	callsOfATry = 3
	// listenTimeout bounds the wait for a connection between two hosts.
	listenTimeout = 2 * time.Second
	// poll is the time between two tries.
	poll = 100 * time.Millisecond
)

// Cluster is the members of the hosts of a run.
type Cluster struct {
	*engine.Run
	// CA and Client are what muster identifies the members and itself by.
	CA     []byte
	Client pki.Pair
	// RootPassword, unless it is empty, logs in to members that take no user from the certificate.
	RootPassword string
	// Ready says how to wait for members.
	Ready service.Readiness
	// Replaced are the IDs of the dead members that make room for new ones.
	Replaced []uint64
	// KeepOthers leaves the members as they are that are on no host of the run.
	KeepOthers bool
	// Former are the client URLs of the members when the whole cluster moves to new hosts. They are
	// asked through the first host, until a new member votes.
	Former []string

	saved bool // a snapshot was taken before the first member was disturbed
}

// callLimit is CallTimeout on the slowest link.
func (c *Cluster) callLimit() time.Duration {
	limit := CallTimeout
	for _, h := range c.Hosts {
		limit = max(limit, h.Remote.Limit(CallTimeout))
	}
	return limit
}

// Clients is a set of connections to the members. Each member is reached through the
// connection of its host, and one that is not in the inventory through any host.
type Clients struct {
	*Cluster
	config   *tls.Config
	releases []func(error) // of the clients that it has returned
	mu       sync.Mutex
}

// NewClients returns a set of clients for the members, with the current certificates.
// Each client connects when it is first used.
func (c *Cluster) NewClients() (*Clients, error) {
	config, err := etcdclient.TLS(c.CA, c.Client)
	if err != nil {
		return nil, err
	}
	return &Clients{Cluster: c, config: config}, nil
}

// Close ends the use of its clients.
func (c *Clients) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, release := range c.releases {
		release(nil)
	}
	c.releases = nil
}

// ClientOf returns a client of the member on a host.
func (c *Clients) ClientOf(h *engine.Host) (*clientv3.Client, error) {
	return c.client(h, h.Serving.ClientURL)
}

// client returns a client of the member at a client URL, seen from a host.
func (c *Clients) client(from *engine.Host, url string) (*clientv3.Client, error) {
	client, release, err := connpool.Through(from.Remote).ClientAsRoot(c.RootPassword, url, c.config)
	if err != nil {
		return nil, engine.OnHost(from.Name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releases = append(c.releases, release)
	return client.Client, nil
}

// IsListening reports whether a process listens at a URL, seen from a host. A client
// would try again for as long as its context lasts.
func IsListening(ctx context.Context, from *engine.Host, text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	conn, err := connpool.Through(from.Remote).DialWithin(ctx, u.Host, listenTimeout)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// Until repeats a try until it succeeds or the time for members to become ready ends; then it
// returns the last error. A change of the members can be refused during an election, or
// while a member that has just started is not counted yet.
func (c *Clients) Until(ctx context.Context, what string, try func(context.Context) error) error {
	outer := ctx
	ctx, cancel := context.WithTimeout(outer, c.Ready.Timeout)
	defer cancel()
	tick := time.NewTicker(poll)
	defer tick.Stop()
	var last error
	for {
		call, cancel := context.WithTimeout(ctx, callsOfATry*c.callLimit())
		err := try(call)
		cancel()
		if ctx.Err() != nil && last != nil {
			err = last // this try was cut off and knows nothing
		}
		last = err
		isDenied := errors.Is(err, rpctypes.ErrPermissionDenied) || errors.Is(err, rpctypes.ErrUserEmpty)
		if err == nil || isDenied || errors.Is(err, errAlarmStays) {
			return err
		}
		select {
		case <-ctx.Done():
			if outer.Err() != nil {
				return context.Cause(outer)
			}
			if what != "" {
				err = fmt.Errorf("%s: %w", what, err)
			}
			err = fmt.Errorf("%w (timeout after %v, --timeout)", err, c.Ready.Timeout)
			if hint.Of(err) == "" {
				err = hint.Add(err, "run muster status to see the state of each member")
			}
			return err
		case <-tick.C:
		}
	}
}

// errNotListening is returned for a client port that accepts no connection.
var errNotListening = errors.New("no process listens on the client port")

// ask calls a function with a client of the member at a client URL, seen from a host.
func ask[T any](
	ctx context.Context, c *Clients, from *engine.Host, at string, do func(context.Context, *clientv3.Client) (T, error),
) (answer T, err error) {
	members := connpool.Through(from.Remote)
	if members.Reach(ctx, at, c.config, listenTimeout) != nil {
		return answer, errNotListening
	}
	client, release, err := members.ClientAsRoot(c.RootPassword, at, c.config)
	if err != nil {
		return answer, err
	}
	defer func() { release(err) }()
	return do(ctx, client.Client)
}

// askOwn is ask for the member on a host, with the current certificates.
func askOwn[T any](ctx context.Context, c *Cluster, h *engine.Host, do func(context.Context, *clientv3.Client) (T, error)) (answer T, err error) {
	conversation, err := c.NewClients()
	if err != nil {
		return answer, err
	}
	return ask(ctx, conversation, h, h.Serving.ClientURL, do)
}

func statusOf(ctx context.Context, client *clientv3.Client) (*clientv3.StatusResponse, error) {
	return client.Status(ctx, client.Endpoints()[0])
}

// Status asks the member on a host for its status, for which it needs no leader.
func (c *Cluster) Status(ctx context.Context, h *engine.Host) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.callLimit())
	defer cancel()
	return askOwn(ctx, c, h, statusOf)
}
