package main

import (
	"context"
	"errors"
	"fmt"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// notInstalled returns an error if no host of the cluster has the server. It explains
// timeouts and empty logs.
func (a *app) notInstalled(ctx context.Context, cluster *inventory.Cluster) error {
	p, err := provision.Plan(ctx, cluster, a.options(ctx, operationFlags{}, nil))
	if err != nil {
		a.log.Debug("cannot determine whether the server is installed", "error", err)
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
		return errNotInstalled(cluster, "run muster status, which looks for a backup")
	}
	return errNotInstalled(cluster, "run muster apply")
}

// notInstalledIn returns an error if the findings say that no host has the server.
func notInstalledIn(cluster *inventory.Cluster, findings []provision.Finding) error {
	for _, f := range findings {
		switch {
		case f.Code != "not-installed":
		case f.Command == adoptName, f.Needs != "":
			return hint.Add(errors.New(f.What), f.Remedy)
		default:
			return errNotInstalled(cluster, "run muster apply")
		}
	}
	return nil
}

func errNotInstalled(cluster *inventory.Cluster, fix string) error {
	return hint.Add(fmt.Errorf("nothing is installed on the hosts of cluster %s", cluster.Name), fix)
}
