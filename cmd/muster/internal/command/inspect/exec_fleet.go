package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// byKubernetes puts the clusters that store the resources of one Kubernetes into one group.
func byKubernetes(clusters []*inventory.Cluster) (groups [][]*inventory.Cluster) {
	for _, c := range clusters {
		at := slices.IndexFunc(groups, func(group []*inventory.Cluster) bool { return slices.Contains(group[0].Siblings(), c) })
		if at < 0 {
			groups = append(groups, []*inventory.Cluster{c})
		} else {
			groups[at] = append(groups[at], c)
		}
	}
	return groups
}

// fleetExecResult is the result of a host in JSON.
type fleetExecResult struct {
	Cluster string `json:"cluster"`
	provision.ExecResult
}

// execOnFleet is exec --rolling for the clusters of several Kubernetes. The first cluster of a group stands for it.
func (o *execOptions) execOnFleet(ctx context.Context, groups [][]*inventory.Cluster, hosts []string) error {
	var firsts []*inventory.Cluster
	for _, group := range groups {
		firsts = append(firsts, group[0])
	}
	if len(hosts) > 0 || o.exec.raw {
		return usage.Error(errors.New("names of hosts and --raw are for one cluster, but the inventory has several"),
			"choose one, for example --cluster "+firsts[0].Name)
	}
	f, err := o.fleet.Open(ctx, o.flags, firsts)
	if err != nil {
		return err
	}
	defer f.Close()
	f.Reporter = progress.Plain(f.Say)
	var mu sync.Mutex
	all := []fleetExecResult{}
	rollout := f.Roll(ctx, o.strategy, "exec", func(ctx context.Context, c *inventory.Cluster) (bool, error) {
		group := groups[slices.Index(firsts, c)]
		results, err := o.roll(ctx, rollingRun{clusters: group, prefix: c.Name + "/"}, f.OptionsFor(ctx, c))
		if err != nil {
			err = hint.Add(errors.New(errortext.Of(err, false)), o.inventory.Completer(true, group...).Complete(errortext.FinalHint(err)))
			f.FailureText(c, err)(f.Say)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, r := range results {
			all = append(all, fleetExecResult{c.Name, r})
		}
		return len(results) > 0, err
	})
	err = o.io.Print.Document(all, nil)
	rollout.WriteText(f.Say)
	failure := f.RolloutFailure(ctx, rollout, "")
	if failure == nil {
		return cmp.Or(err, o.runner.Risks.CheckAtEnd(o.flags))
	}
	return hint.Add(errortext.Answered(errors.New(failure.Error())), o.fleetHint(groups, rollout.Untouched))
}

// fleetHint never offers the same command, which would take the finished clusters again.
func (o *execOptions) fleetHint(groups [][]*inventory.Cluster, untouched []string) string {
	var due []*inventory.Cluster
	for _, group := range groups {
		if slices.Contains(untouched, group[0].Name) {
			due = append(due, group...)
		}
	}
	const first = "follow the hints above"
	if len(due) == 0 {
		return first
	}
	names := strings.Join(inventories.Names(o.inventory.InSelectedOrder(due)), ",")
	command := strings.Replace(remainingCommand(o.flags, o.exec, nil), "--rolling", "--rolling --cluster "+names, 1)
	return fmt.Sprintf("%s; then run %s", first, command)
}
