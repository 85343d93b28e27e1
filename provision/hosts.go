package provision

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// RecallNames gives the controllers without a name in the inventory the names that the ledger or the
// certificates have for their addresses. It contacts no host.
func RecallNames(clusters []*inventory.Cluster) {
	for _, c := range withUnnamed(clusters) {
		nameHosts(c, workstation.ReadNames(c), nil)
	}
}

// FindNames is RecallNames, but goes by the names that the hosts have recorded. It asks them unless the ledger
// shows that no entry has moved. The next operation with the same o.SSH.Masters takes the connections over, and
// reports the hosts that fail. Operation is its name, for the hooks around a connection.
func FindNames(ctx context.Context, operation string, clusters []*inventory.Cluster, o Options) error {
	var unsure []*inventory.Cluster
	for _, c := range withUnnamed(clusters) {
		known := workstation.ReadNames(c)
		c.NameHosts(nil, nil)
		moved := slices.ContainsFunc(c.Unnamed(), func(i int) bool { return known.Ledger[i] != c.Hosts[i].Name })
		if nameHosts(c, known, nil); moved && slices.Contains(clusters, c) {
			unsure = append(unsure, c)
		}
	}
	if len(unsure) == 0 {
		return nil
	}
	o = o.withDefaults()
	o.Reporter, o.SSH.Sudo, o.SSH.Kept, o.SSH.Advance = nobody{}, nil, nil, true
	fleet, err := NewFleet(o)
	if err != nil {
		return err
	}
	o.Fleet = fleet
	recorded := make([]map[int]string, len(unsure))
	failed := fleet.Each(ctx, unsure, func(ctx context.Context, c *inventory.Cluster) error {
		s, err := beginWithoutKeys(operation, c, o)
		if err != nil {
			return err
		}
		defer finish(s, o)
		recorded[slices.Index(unsure, c)] = recordedNames(ctx, s)
		return nil
	})
	for i, c := range unsure {
		nameHosts(c, workstation.ReadNames(c), recorded[i])
	}
	if err := errors.Join(append(failed, fleet.Close())...); err != nil { // the operation meets it again
		o.Log.Debug("ask the hosts for their names", "error", err)
	}
	if o.SSH.Masters != nil && slices.ContainsFunc(unsure, func(c *inventory.Cluster) bool { return len(c.Hooks) > 0 }) {
		o.SSH.Masters.ForgetFailures() // a hook of the operation may open the way
	}
	return ctx.Err()
}

// withUnnamed returns those of the clusters and their siblings that have a controller without a name.
func withUnnamed(clusters []*inventory.Cluster) (found []*inventory.Cluster) {
	for _, selected := range clusters {
		for _, c := range append([]*inventory.Cluster{selected}, selected.Siblings()...) {
			if len(c.Unnamed()) > 0 && !slices.Contains(found, c) {
				found = append(found, c)
			}
		}
	}
	return found
}

// nameHosts goes by the records first. A clone has the record of its original, so a record counts
// most where the workstation or the position agrees with it.
func nameHosts(c *inventory.Cluster, known workstation.Names, recorded map[int]string) {
	c.NameHosts(nil, nil)
	remembered, inPlace := maps.Clone(recorded), maps.Clone(recorded)
	maps.DeleteFunc(remembered, func(i int, name string) bool { return name != known.Ledger[i] && name != known.Certificates[i] })
	maps.DeleteFunc(inPlace, func(i int, name string) bool { return name != c.Hosts[i].Name })
	c.NameHosts([]map[int]string{remembered, inPlace, recorded, known.Ledger, known.Certificates}, known.All)
}

// recordedNames returns the names by position. It lacks those of hosts that are new, or cannot be read.
func recordedNames(ctx context.Context, s *converge.State) map[int]string {
	names := make([]string, len(s.Hosts))
	var all sync.WaitGroup
	for _, i := range s.Cluster.Unnamed() {
		all.Go(func() {
			record, err := readRecord(ctx, s.Hosts[i])
			if err != nil {
				s.Log.Debug("read the name of a host", "address", s.Hosts[i].Address, "error", err)
			} else if record.Cluster == s.Cluster.Name {
				names[i] = record.Member
			}
		})
	}
	all.Wait()
	return maps.Collect(slices.All(names))
}

// recordTimeout keeps a host whose disk hangs from stopping every command.
const recordTimeout = 10 * time.Second

func readRecord(ctx context.Context, h *engine.Host) (record actual.Record, err error) {
	if err := engine.Connect(ctx, h); err != nil {
		return record, err
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "read the name of the member", Script: `cat "$1"`, Args: []string{h.Want.Paths.Record},
		AsLogin: h.Remote.Privilege().Problem != "",
	})
	if err != nil {
		return record, err
	}
	err = json.Unmarshal([]byte(result.Stdout), &record)
	return record, err
}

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
