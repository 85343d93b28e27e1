package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/host/journal"
	"muster/provision/internal/operation/logs"
	"muster/provision/inventory"
)

// LogOptions say which part of the journals is wanted.
type LogOptions struct {
	// Since is when it begins; zero for no limit.
	Since time.Time
	// Lines is how many entries of each host are wanted at most, the last
	// ones; negative for all.
	Lines int
	// Follow goes on with what comes, until the context ends.
	Follow bool
}

// Logs hands on what the members of the hosts have logged, in the order of time.
// A host that cannot be reached does not keep the others from being read; the
// error then names it.
func Logs(ctx context.Context, cluster *inventory.Cluster, o Options, which LogOptions, emit func(journal.Entry) error) error {
	o = o.withDefaults()
	r, err := beginWithoutKeys("logs", cluster, o)
	if err != nil {
		return err
	}
	defer finish(r, o)
	unreachable := reach(ctx, r.Run)
	if err := someReached(r.Run, unreachable); err != nil {
		return withJournals(ctx, r.Run, err)
	}
	return logs.Read(ctx, r.Run, unreachable, logs.Options(which), emit)
}

// Select returns the cluster with the named hosts only, in the order of the
// inventory; all of them when none is named.
func Select(cluster *inventory.Cluster, names []string) (*inventory.Cluster, error) {
	if len(names) == 0 {
		return cluster, nil
	}
	var known []string
	some := *cluster
	some.Hosts = nil
	for _, h := range cluster.Hosts {
		known = append(known, h.Name)
		if slices.Contains(names, h.Name) {
			some.Hosts = append(some.Hosts, h)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no host %q in cluster %s; its hosts are %s", name, cluster.Name, strings.Join(known, ", "))
		}
	}
	return &some, nil
}
