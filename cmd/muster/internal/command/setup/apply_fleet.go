package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation/apply"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// changeCounter counts changes by their events, because an apply that fails has no report.
type changeCounter struct {
	count *atomic.Int64
	next  provision.Reporter // may be nil
}

// Report implements engine.Reporter.
func (r changeCounter) Report(e provision.Event) {
	if e.Kind == provision.EventChanged {
		r.count.Add(1)
	}
	if r.next != nil {
		r.next.Report(e)
	}
}

// applyFleet rolls out the inventory of every cluster. It asks once for all plans, and then applies exactly these.
func (o *applyOptions) applyFleet(ctx context.Context, clusters []*inventory.Cluster) error {
	switch {
	case o.flags.Approved != "" && !isFleetFingerprint(o.flags.Approved):
		return usage.Error(
			fmt.Errorf("--plan is for one cluster, but the inventory has %d", len(clusters)+len(o.inventory.Invalid)),
			"choose one with --cluster, or pass the fingerprint in the last line of muster plan")
	case o.flags.Asks() && !o.prompt.CanPrompt():
		return apply.ErrUnconfirmed
	}
	f, err := o.fleet.Open(ctx, o.flags, clusters)
	if err != nil {
		return err
	}
	defer f.Close()
	out := &fleetOutput{io: o.io, prompt: o.prompt, inventory: o.inventory, fleet: f}
	begun := time.Now()
	plans, unplanned, err := o.approvedPlans(ctx, out)
	if err != nil {
		return err
	}
	f.Reporter = o.runner.Progress.Lines(f.Say)
	var total atomic.Int64
	rollout := f.Roll(ctx, o.strategy, "apply", func(ctx context.Context, c *inventory.Cluster) (bool, error) {
		i := slices.Index(clusters, c)
		if unplanned[i] != nil { // its error is printed
			return false, unplanned[i]
		}
		changes, err := o.applyInFleet(ctx, out, c, plans[i])
		total.Add(changes)
		return changes > 0, err
	})
	changes, elapsed, all := int(total.Load()), time.Since(begun), len(clusters)+len(o.inventory.Invalid)
	err = o.io.Print.Line(fleetResult{time.Now(), "fleet", all, changes, elapsed.Seconds(), rollout}, func(w io.Writer) {
		fmt.Fprintf(w, "%d of %d clusters are verified: %s in %v\n",
			len(rollout.Done), all, textfmt.Count(changes, "change"), elapsed.Round(10*time.Millisecond))
		rollout.WriteText(w)
		fmt.Fprint(w, out.kubernetesSummary())
	})
	return cmp.Or(f.RolloutFailure(ctx, rollout, "run the same command again"), err)
}

// approvedPlans returns the plan or the error of each cluster. With --yes, both are nil.
func (o *applyOptions) approvedPlans(ctx context.Context, out *fleetOutput) ([]*plan.Plan, []error, error) {
	switch clusters := out.fleet.Clusters; {
	case o.flags.Asks():
		return out.confirm(ctx)
	case o.flags.Approved == "":
		return make([]*plan.Plan, len(clusters)), make([]error, len(clusters)), nil
	}
	plans, failed := plansOf(ctx, out.fleet)
	for i, err := range failed {
		if err != nil {
			out.printFailure(out.fleet.Clusters[i], err)
		}
	}
	return plans, failed, checkFleetFingerprint(o.flags.Approved, plans)
}

// applyInFleet returns the number of changes also if it fails. Without an approved plan, it takes any.
func (o *applyOptions) applyInFleet(ctx context.Context, out *fleetOutput, c *inventory.Cluster, approved *plan.Plan) (int64, error) {
	opts := out.fleet.OptionsFor(ctx, c)
	if approved != nil {
		opts.Approved = approved.Fingerprint()
	} else {
		opts.Show = func(p *plan.Plan) { out.showPlan(c, p) }
	}
	opts.AskKubernetes, opts.AwaitHealth, opts.Accept = true, !o.flags.AllowProblems, o.runner.Risks.Accept(o.flags, o.prompt.Ask)
	var changes atomic.Int64
	opts.Reporter = changeCounter{&changes, opts.Reporter}
	report, err := provision.Apply(ctx, c, opts)
	if err != nil {
		out.printFailure(c, err)
		return changes.Load(), err
	}
	if out.printVerified(c, report); !o.flags.AllowProblems {
		err = errortext.Remaining(len(report.Problems()) + len(report.OutdatedLists))
	}
	return changes.Load(), err
}

// fleetResult is the last line of apply's JSON output when there are several
// clusters, each of which has its own result or error before.
type fleetResult struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	Clusters int       `json:"clusters"`
	Changes  int       `json:"changes"`
	Seconds  float64   `json:"seconds"`
	fleet.Rollout
}

// fleetOutput prints the plans and the results of an apply on several clusters.
type fleetOutput struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	fleet     *fleet.Fleet

	printing sync.Mutex
	ended    int
	// down and unknown name the verified clusters whose Kubernetes does not work, or is not known to.
	down, unknown []string
}

// confirm prints the plans and asks for confirmation. If a plan fails, it prints the
// error and asks about the others.
func (f *fleetOutput) confirm(ctx context.Context) ([]*plan.Plan, []error, error) {
	plans, failed := plansOf(ctx, f.fleet)
	changing, all := 0, 0
	for i, p := range plans {
		switch {
		case failed[i] != nil:
			f.printFailure(f.fleet.Clusters[i], failed[i])
		case p.Empty():
			fmt.Fprintf(f.io.Err, "cluster %s: %s\n", p.Cluster, p.Summary())
		default:
			changing++
			all += len(p.Changes)
			fmt.Fprintf(f.io.Err, "cluster %s: %s\n", p.Cluster, p.Summary())
			view.WritePlan(f.io, f.io.Err, f.io.Err, f.fleet.Clusters[i], p)
			fmt.Fprintln(f.io.Err)
		}
	}
	if changing == 0 || ctx.Err() != nil {
		return plans, failed, nil //nolint:nilerr // an interruption is reported for each cluster
	}
	ok, err := f.prompt.AskYes(ctx, fmt.Sprintf("%s on %d of %d clusters. Continue? [y/N] ", textfmt.Count(all, "change"), changing,
		len(plans)))
	if err == nil && !ok {
		err = prompt.ErrDeclined
	}
	return plans, failed, err
}

// showPlan prints the plan before it is applied.
func (f *fleetOutput) showPlan(c *inventory.Cluster, p *plan.Plan) {
	if !p.Empty() {
		_ = f.io.Print.Notice(view.NewPlanEvent(p), output.Textf("%s: %s\n", c.Name, p.Summary()))
	}
}

func (f *fleetOutput) printVerified(c *inventory.Cluster, report *provision.Report) {
	f.printing.Lock()
	defer f.printing.Unlock()
	f.ended++
	if len(report.KubernetesDown) > 0 {
		f.down = append(f.down, c.Name)
	}
	if report.KubernetesUnknown {
		f.unknown = append(f.unknown, c.Name)
	}
	result := view.NewAppliedResult(f.inventory.Completer(true, c), report)
	advice := f.inventory.Completer(true, c)
	verified := view.VerifiedText(advice, c, report, report.Elapsed.Round(10*time.Millisecond))
	remarks := advice.Complete(view.FollowersText(result.Endpoints)) + view.OpenText(result.Open)
	_ = f.io.Print.Line(result, output.Textf("%s (%d of %d)\n%s", verified, f.ended, len(f.fleet.Clusters), remarks))
}

// kubernetesSummary ends the output, because the remarks about a cluster scroll away while the others run.
func (f *fleetOutput) kubernetesSummary() string {
	text := ""
	if len(f.unknown) > 0 {
		text += "UNKNOWN whether Kubernetes works on " + strings.Join(slices.Sorted(slices.Values(f.unknown)), ", ") + "; see above\n"
	}
	if len(f.down) > 0 {
		text += "KUBERNETES IS DOWN on " + strings.Join(slices.Sorted(slices.Values(f.down)), ", ") + "; the fixes are above\n"
	}
	return text
}

func (f *fleetOutput) printFailure(c *inventory.Cluster, err error) {
	f.printing.Lock()
	defer f.printing.Unlock()
	f.ended++
	_ = f.io.Print.Notice(errortext.NewLine(f.inventory.Completer(true, c), c.Name, err), f.fleet.FailureText(c, err))
}
