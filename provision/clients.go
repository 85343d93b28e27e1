package provision

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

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
	c, err := r.Members.Converse()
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
