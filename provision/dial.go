package provision

import (
	"context"
	"net"
	"strings"

	"muster/provision/internal/etcd/connpool"
	"muster/provision/inventory"
)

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
