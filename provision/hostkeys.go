package provision

import (
	"context"
	"errors"

	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// UnknownHostKeys returns the machines of the cluster whose SSH host keys are not known, with
// their keys. It does not log in to them. The keys of hosts behind an unknown bastion are
// missing. The error has the problems of all other hosts.
func UnknownHostKeys(ctx context.Context, cluster *inventory.Cluster, o Options) ([]*remote.HostKeyError, error) {
	o = o.withDefaults()
	dialer, err := remote.NewDialer(o.SSH)
	if err != nil {
		return nil, err
	}
	var targets []remote.Target
	for _, h := range cluster.Hosts {
		targets = append(targets, engine.Target(h))
	}
	for _, a := range cluster.APIServers() {
		if _, both := cluster.Controller(a); !both {
			targets = append(targets, engine.Target(inventory.Host{Name: a.Name, Address: a.Address, SSH: a.SSH}))
		}
	}
	for i := range targets {
		targets[i].BastionIdentityFile = cluster.SSH.IdentityFile
	}
	unknown, err := dialer.UnknownHostKeys(ctx, targets)
	return unknown, errors.Join(err, dialer.Close())
}
