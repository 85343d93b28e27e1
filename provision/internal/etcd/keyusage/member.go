package keyusage

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"muster/provision/etcdclient"
)

// askTimeout bounds one question to a member.
const askTimeout = 5 * time.Second

// Member says how to reach a running member.
type Member struct {
	Name, URL string
	TLS       *tls.Config // nil for an http URL
	Dial      etcdclient.Dial
	// User is empty if the certificate names the user.
	User, Password string
	// Musterd reports that the server is known not to be etcd.
	Musterd bool
	// Quota in bytes is used if the member does not tell it; 0 if it is unknown.
	Quota int64
}

// connection is a member that has answered.
type connection struct {
	Member
	client *clientv3.Client
	token  string
	first  *clientv3.StatusResponse
}

// choose connects to the member on which the work disturbs least: a follower, else the leader, else
// a member without a leader.
func choose(ctx context.Context, members []Member) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	all, errs := make([]*connection, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			if all[i], errs[i] = connect(ctx, m); errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", m.Name, errs[i])
			} else if all[i].rank() == 0 {
				cancel()
			}
		})
	}
	asking.Wait()
	all = slices.DeleteFunc(all, func(c *connection) bool { return c == nil })
	if len(all) == 0 {
		return nil, errors.Join(errs...)
	}
	slices.SortStableFunc(all, func(a, b *connection) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, other := range all[1:] {
		other.close()
	}
	return all[0], nil
}

func connect(ctx context.Context, m Member) (_ *connection, err error) {
	c := &connection{Member: m}
	if c.client, err = etcdclient.Connect("", m.URL, m.TLS, m.Dial); err != nil {
		return nil, err
	}
	if err = c.logIn(ctx); err == nil {
		c.first, err = c.status(ctx)
	}
	if err == nil && c.first.IsLearner {
		err = errors.New("it is a learner")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no answer from %s within %v", m.URL, askTimeout)
		if cause := c.unreachable(ctx); cause != nil {
			err = cause
		}
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// awaitNewConnection waits until the member accepts connections. A member that shuts down still
// answers on the open ones.
func (c *connection) awaitNewConnection(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	again, err := connect(ctx, c.Member)
	if err == nil {
		again.close()
	}
	return err
}

// unreachable returns why a request fails. The client of etcd reports only that its time is over.
func (c *connection) unreachable(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	response, err := c.get(ctx, "/version")
	if err == nil {
		return response.Body.Close()
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (c *connection) logIn(ctx context.Context) error {
	if c.User == "" {
		return nil
	}
	answer, err := c.client.Authenticate(ctx, c.User, c.Password)
	if err == nil {
		c.token = answer.Token
	} else if errors.Is(err, rpctypes.ErrAuthNotEnabled) {
		return nil
	}
	return err
}

// asUser returns the context for requests of the client.
func (c *connection) asUser(ctx context.Context) context.Context {
	if c.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, c.token)
}

func (c *connection) status(ctx context.Context) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(c.asUser(ctx), askTimeout)
	defer cancel()
	return c.client.Status(ctx, c.URL)
}

func (c *connection) rank() int {
	switch c.first.Leader {
	case 0:
		return 2
	case c.first.Header.MemberId:
		return 1
	}
	return 0
}

func (c *connection) close() { _ = c.client.Close() } // nothing is lost

func hasNoSpace(status *clientv3.StatusResponse) bool {
	return slices.ContainsFunc(status.Errors, func(text string) bool { return strings.Contains(text, "NOSPACE") })
}
