package fleet

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// Strategy is how a change moves through the clusters.
type Strategy struct {
	Parallel  int
	KeepGoing bool
}

// AddTo defines the flags in a set.
func (s *Strategy) AddTo(set *pflag.FlagSet) {
	set.IntVar(&s.Parallel, "parallel", 1, "number of clusters to change at the same time")
	set.BoolVar(&s.KeepGoing, "keep-going", false, "go on with the other clusters after a change has failed in one")
}

// Check rejects an invalid number.
func (s Strategy) Check() error {
	if s.Parallel < 1 {
		return usage.Error(fmt.Errorf("invalid --parallel %d", s.Parallel), "use a number of clusters, 1 or more")
	}
	return nil
}

// Rollout is the result of a change of several clusters. It names them in the order of the rollout.
type Rollout struct {
	Done      []string `json:"done"`
	Failed    []string `json:"failed"`
	Untouched []string `json:"untouched"`
	// StoppedAt is the cluster whose failure has stopped the rollout.
	StoppedAt string `json:"stoppedAt,omitempty"`
}

// WriteText prints the names by result, unless all clusters are done.
func (r Rollout) WriteText(w io.Writer) {
	if len(r.Failed)+len(r.Untouched) == 0 {
		return
	}
	for _, list := range []struct {
		title string
		names []string
	}{{"done", r.Done}, {"failed", r.Failed}, {"untouched", r.Untouched}} {
		if len(list.names) > 0 {
			fmt.Fprintf(w, "%s: %s\n", list.title, strings.Join(list.names, ", "))
		}
	}
}

// Change changes one cluster, and prints its error. begun reports whether it has changed anything, also if it fails.
type Change func(context.Context, *inventory.Cluster) (begun bool, err error)

// Roll changes the clusters in the order of the command line. It begins no further one after a cluster has failed during its change.
// operation is the name under which the hosts record the change.
func (f *Fleet) Roll(ctx context.Context, strategy Strategy, operation string, change Change) Rollout {
	order := f.inventory.InSelectedOrder(f.Clusters)
	failed, started := make([]error, len(order)), 0
	free := make(chan struct{}, strategy.Parallel)
	var stoppedAt atomic.Pointer[string]
	var running sync.WaitGroup
	for i, c := range order {
		free <- struct{}{}
		if stoppedAt.Load() != nil || ctx.Err() != nil {
			break
		}
		started++
		running.Go(func() {
			defer func() { <-free }()
			begun := false
			failed[i] = f.Each(ctx, order[i:i+1], func(ctx context.Context, c *inventory.Cluster) (err error) {
				begun, err = change(ctx, c)
				return err
			})[0]
			if failed[i] != nil && !strategy.KeepGoing && (begun || f.hasFailedBefore(ctx, c, operation)) {
				stoppedAt.CompareAndSwap(nil, &c.Name)
			}
		})
	}
	running.Wait()
	result := Rollout{Done: []string{}, Failed: []string{}, Untouched: []string{}}
	for i, c := range order {
		switch {
		case i >= started:
			result.Untouched = append(result.Untouched, c.Name)
		case failed[i] != nil:
			result.Failed = append(result.Failed, c.Name)
		default:
			result.Done = append(result.Done, c.Name)
		}
	}
	result.Failed = append(result.Failed, f.InvalidFiles()...)
	if name := stoppedAt.Load(); name != nil && len(result.Untouched) > 0 {
		result.StoppedAt = *name
	}
	return result
}

// hasFailedBefore is for the retry of a pipeline. The cluster that the first run has broken now fails before any change,
// and each retry would carry the change one cluster further.
func (f *Fleet) hasFailedBefore(ctx context.Context, c *inventory.Cluster, operation string) bool {
	options := f.optionsWith(ctx, f.flags, nil, c)
	options.SSH.AwaitBoot = false
	operations, err := provision.ListOperations(ctx, c, options)
	if err != nil { // one site that is offline must not hold up all others
		return false
	}
	at := slices.IndexFunc(operations, func(o provision.Operation) bool { return o.Command == operation })
	return at >= 0 && operations[at].Result != "ok"
}

// RolloutFailure returns the error of a rollout, or nil if all clusters are done. resume says how to finish the untouched ones.
func (f *Fleet) RolloutFailure(ctx context.Context, r Rollout, resume string) error {
	if r.StoppedAt == "" && len(r.Untouched) > 0 {
		return context.Cause(ctx)
	}
	failure := f.failureOf(ctx, "failed", r.Failed)
	if failure != nil && r.StoppedAt != "" {
		failure.stopped = fmt.Sprintf("; the rollout has stopped at %s, and left %d untouched", r.StoppedAt, len(r.Untouched))
		failure.fix = fmt.Sprintf("repair %s first, then %s; --keep-going goes on without it", r.StoppedAt, resume)
	}
	return failure.orNil()
}
