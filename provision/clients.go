package provision

import (
	"context"
	"net"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/etcd/connpool"
	"muster/provision/inventory"
)

// WithClients calls do with a client of the member on each host that can be reached, by the name
// of the host. A member need not answer. It takes no lock and runs no hook.
func WithClients(ctx context.Context, cluster *inventory.Cluster, o Options, do func(map[string]*clientv3.Client) error) error {
	o = o.withDefaults()
	o.Reporter = nobody{}
	r, unreachable, err := beginAsking(ctx, "restore", cluster, o)
	if err != nil {
		return err
	}
	defer finish(r, o)
	if err := someReached(r.Run, unreachable); err != nil {
		return withJournals(ctx, r.Run, err)
	}
	c, err := r.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	clients := map[string]*clientv3.Client{}
	for i, h := range r.Hosts {
		if unreachable[i] != nil {
			continue
		}
		if clients[h.Name], err = c.ClientOf(h); err != nil {
			return err
		}
	}
	return do(clients)
}

// MemberDialers open connections to client ports, by their HOST:PORT.
type MemberDialers map[string]func(context.Context) (net.Conn, error)

// DialMembers connects to the hosts, and returns a way through SSH to the member of each host that
// can be reached. It takes no lock. The connections last until end is called.
func DialMembers(ctx context.Context, cluster *inventory.Cluster, o Options) (members MemberDialers, end func(), err error) {
	o = o.withDefaults()
	o.Reporter = nobody{}
	r, err := beginWithoutKeys("ctl", cluster, o)
	if err != nil {
		return nil, nil, err
	}
	unreachable := reach(ctx, r.Run)
	if err := someReached(r.Run, unreachable); err != nil {
		finish(r, o)
		return nil, nil, err
	}
	members = MemberDialers{}
	for i, h := range r.Hosts {
		if address := strings.TrimPrefix(h.ClientURL(), "https://"); unreachable[i] == nil {
			members[address] = func(ctx context.Context) (net.Conn, error) {
				return connpool.Through(h.Remote).DialContext(ctx, "tcp", address)
			}
		}
	}
	return members, func() { finish(r, o) }, nil
}
