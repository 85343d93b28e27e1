package operation

import (
	"context"
	"fmt"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// NotInstalled returns an error if no host of the cluster has the server. It explains
// timeouts and empty logs.
func (r *Runner) NotInstalled(ctx context.Context, cluster *inventory.Cluster) error {
	p, err := provision.Plan(ctx, cluster, r.Options(ctx, Flags{}, nil))
	if err != nil {
		r.Log.Debug("cannot determine whether the server is installed", "error", err)
		return nil
	}
	missing := map[string]bool{}
	for _, c := range p.Changes {
		if c.Action == plan.Create && (c.Kind == plan.Unit || c.Kind == plan.Manifest) {
			missing[c.Host] = true
		}
	}
	if len(missing) < len(cluster.Hosts) {
		return nil
	}
	if cluster.Backup != nil && cluster.Backup.To != "" { // a plan only warns of a backup that it cannot read
		return NotInstalledError(cluster, "run muster status, which looks for a backup")
	}
	return NotInstalledError(cluster, "run muster apply")
}

// NotInstalledError says that no host of a cluster has the server, with a fix as its hint.
func NotInstalledError(cluster *inventory.Cluster, fix string) error {
	return hint.Add(fmt.Errorf("nothing is installed on the hosts of cluster %s", cluster.Name), fix)
}
