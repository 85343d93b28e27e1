package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// fleet works on several clusters in parallel. It does not mix the output of
// different clusters.
type fleet struct {
	*app
	*provision.Fleet
	flags    operationFlags
	clusters []*inventory.Cluster
	reporter reporter
	say      io.Writer // text output; safe for concurrent use

	printing sync.Mutex
	ended    int
	// down and unknown name the verified clusters whose Kubernetes does not work, or is not known to.
	down, unknown []string
}

func (a *app) newFleet(ctx context.Context, flags operationFlags, clusters []*inventory.Cluster) (*fleet, error) {
	f := &fleet{app: a, flags: flags, clusters: clusters, say: &quietWriter{mu: &a.screen, out: a.err}}
	f.reporter = only(f.say, isTrouble)
	var err error
	f.Fleet, err = provision.NewFleet(a.options(ctx, flags, a.lineReporter(f.say)))
	return f, err
}

func (f *fleet) close() {
	if err := f.Close(); err != nil {
		f.log.Debug("close the bastions", "error", err)
	}
}

// optionsFor returns the options of an operation on one of the clusters.
func (f *fleet) optionsFor(ctx context.Context, c *inventory.Cluster) provision.Options {
	return f.optionsWith(ctx, f.flags, f.reporter, c)
}

func (f *fleet) optionsWith(ctx context.Context, flags operationFlags, r reporter, c *inventory.Cluster) provision.Options {
	o := f.options(ctx, flags, r)
	o.Fleet = f.Fleet
	if o.Reporter != nil {
		o.Reporter = adviceReporter{f.completer(true, c), inCluster{c.Name, o.Reporter}}
	}
	return o
}

// inCluster adds the name of the cluster to events.
type inCluster struct {
	name string
	next provision.Reporter
}

// Report implements engine.Reporter.
func (r inCluster) Report(e provision.Event) {
	e.Cluster = r.name
	r.next.Report(e)
}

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

// applyFleet applies the inventory of every cluster. It asks once for all plans,
// and then applies exactly these.
func (a *app) applyFleet(ctx context.Context, flags operationFlags, clusters []*inventory.Cluster) error {
	switch {
	case flags.approved != "":
		return usage.Error(
			fmt.Errorf("--plan is for one cluster, but the inventory has %d", len(clusters)),
			"choose one with --cluster, or omit --plan")
	case flags.asks() && !a.canPrompt():
		return errApplyUnconfirmed
	}
	f, err := a.newFleet(ctx, flags, clusters)
	if err != nil {
		return err
	}
	defer f.close()
	begun := time.Now()
	var plans []*plan.Plan
	failed := make([]error, len(clusters))
	if flags.asks() {
		if plans, failed, err = f.confirm(ctx); err != nil {
			return err
		}
	}
	f.reporter = a.lineReporter(f.say)
	var changes atomic.Int64
	for i, err := range f.Each(ctx, clusters, func(ctx context.Context, c *inventory.Cluster) error {
		i := slices.Index(clusters, c)
		if failed[i] != nil {
			return nil //nolint:nilerr // confirm has printed the error
		}
		o := f.optionsFor(ctx, c)
		if plans != nil {
			o.Approved = plans[i].Fingerprint()
		} else {
			o.Show = func(p *plan.Plan) { f.showPlan(c, p) }
		}
		o.AskKubernetes, o.AwaitHealth, o.Accept = true, !flags.problemsOK, a.accept(flags, a.ask)
		o.Reporter = changeCounter{&changes, o.Reporter}
		report, err := provision.Apply(ctx, c, o)
		if err != nil {
			f.printFailure(c, err)
			return err
		}
		if f.printVerified(c, report); flags.problemsOK {
			return nil
		}
		return remainingError(len(report.Problems()) + len(report.OutdatedLists))
	}) {
		failed[i] = errors.Join(failed[i], err)
	}
	total, elapsed, names := int(changes.Load()), time.Since(begun), f.named(failed)
	err = a.print.Line(fleetResult{time.Now(), "fleet", len(clusters), total, elapsed.Seconds(), names},
		output.Textf("%d of %d clusters are verified: %s in %v\n%s",
			len(clusters)-len(names), len(clusters), count(total, "change"), elapsed.Round(10*time.Millisecond), f.kubernetesSummary()))
	return cmp.Or(f.failure(ctx, failed), err)
}

// fleetResult is the last line of apply's JSON output when there are several
// clusters, each of which has its own result or error before.
type fleetResult struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	Clusters int       `json:"clusters"`
	Changes  int       `json:"changes"`
	Seconds  float64   `json:"seconds"`
	Failed   []string  `json:"failed"` // names
}

// confirm prints the plans and asks for confirmation. If a plan fails, it prints the
// error and asks about the others.
func (f *fleet) confirm(ctx context.Context) ([]*plan.Plan, []error, error) {
	plans, failed := f.plans(ctx)
	changing, all := 0, 0
	for i, p := range plans {
		switch {
		case failed[i] != nil:
			f.printFailure(f.clusters[i], failed[i])
		case p.Empty():
			fmt.Fprintf(f.err, "cluster %s: %s\n", p.Cluster, p.Summary())
		default:
			changing++
			all += len(p.Changes)
			fmt.Fprintf(f.err, "cluster %s: %s\n", p.Cluster, p.Summary())
			f.writePlan(f.err, f.err, f.clusters[i], p)
			fmt.Fprintln(f.err)
		}
	}
	if changing == 0 || ctx.Err() != nil {
		return plans, failed, nil //nolint:nilerr // an interruption is reported for each cluster
	}
	ok, err := f.askYes(ctx, fmt.Sprintf("%s on %d of %d clusters. Continue? [y/N] ", count(all, "change"), changing, len(plans)))
	if err == nil && !ok {
		err = errDeclined
	}
	return plans, failed, err
}

// plans returns the plan or the error of every cluster.
func (f *fleet) plans(ctx context.Context) ([]*plan.Plan, []error) {
	plans := make([]*plan.Plan, len(f.clusters))
	failed := f.Each(ctx, f.clusters, func(ctx context.Context, c *inventory.Cluster) error {
		p, err := provision.Plan(ctx, c, f.optionsFor(ctx, c))
		plans[slices.Index(f.clusters, c)] = p
		return err
	})
	return plans, failed
}

func (a *app) planFleet(ctx context.Context, flags operationFlags, clusters []*inventory.Cluster) error {
	f, err := a.newFleet(ctx, flags, clusters)
	if err != nil {
		return err
	}
	defer f.close()
	plans, failed := f.plans(ctx)
	if err := f.printPlans(plans, failed); err != nil {
		return err
	}
	if err := f.failure(ctx, failed); err != nil {
		return err
	}
	if slices.ContainsFunc(plans, func(p *plan.Plan) bool { return !p.Empty() }) {
		return errDrift
	}
	return nil
}

// fleetPlan is the plan of one of several clusters in JSON.
type fleetPlan struct {
	*planJSON
	// Failed and Error replace the plan if it failed.
	Failed string `json:"failed,omitempty"` // the name of the cluster
	Error  string `json:"error,omitempty"`
}

// printPlans prints the text of each plan, or one list of all plans.
func (f *fleet) printPlans(plans []*plan.Plan, failed []error) error {
	list := make([]fleetPlan, len(plans))
	for i, p := range plans {
		c := f.clusters[i]
		if failed[i] != nil {
			list[i] = fleetPlan{Failed: c.Name, Error: failed[i].Error()}
			_ = f.print.Notice(nil, f.failureText(c, failed[i]))
			continue
		}
		list[i] = fleetPlan{planJSON: &planJSON{p, p.Fingerprint()}}
		if err := f.print.Line(nil, func(w io.Writer) {
			fmt.Fprintf(w, "cluster %s: %s\n", p.Cluster, p.Summary())
			if !p.Empty() {
				f.writePlan(w, f.out, c, p)
				fmt.Fprintf(w, "to apply exactly this plan: muster apply %s --plan %s\n\n", inventoryFlags(c, true)+f.flags.planFlags(p),
					p.Fingerprint())
			}
		}); err != nil {
			return err
		}
	}
	return f.print.Document(list, nil)
}

func (a *app) statusFleet(ctx context.Context, flags operationFlags, clusters []*inventory.Cluster) error {
	if a.output == outputHTML {
		return usage.Error(fmt.Errorf("--output html shows one cluster, but the inventory has %d", len(clusters)), "choose one with --cluster")
	}
	f, err := a.newFleet(ctx, flags, clusters)
	if err != nil {
		return err
	}
	defer f.close()
	all := make([]provision.Status, len(clusters))
	failed := f.Each(ctx, clusters, func(ctx context.Context, c *inventory.Cluster) error {
		s, err := provision.GetStatus(ctx, c, f.optionsFor(ctx, c))
		if err != nil {
			s = &provision.Status{Cluster: c.Name, Members: []provision.MemberStatus{}, Problem: err.Error()}
		}
		completeFindings(f.completer(true, c), s.Findings)
		all[slices.Index(clusters, c)] = *s
		if err == nil && !s.Healthy {
			err = errUnhealthy
		}
		return err
	})
	if err := a.print.Document(all, func(w io.Writer) {
		for _, s := range all {
			a.printStatus(w, s)
			fmt.Fprintln(w)
		}
		for _, s := range all {
			fmt.Fprintf(w, "%s: %s\n", s.Cluster, strings.TrimPrefix(statusVerdict(s), s.Cluster+" "))
		}
	}); err != nil {
		return err
	}
	if names := f.named(failed); len(names) > 0 {
		return &fleetError{ctx.Err(), "not healthy", names, len(clusters)}
	}
	return nil
}

func statusVerdict(s provision.Status) string {
	if s.Verdict != nil {
		return s.Verdict.Text
	}
	return verdictOf(errors.New(s.Problem))
}

// showPlan prints the plan before it is applied.
func (f *fleet) showPlan(c *inventory.Cluster, p *plan.Plan) {
	if !p.Empty() {
		_ = f.print.Notice(newPlanEvent(p), output.Textf("%s: %s\n", c.Name, p.Summary()))
	}
}

func (f *fleet) printVerified(c *inventory.Cluster, report *provision.Report) {
	f.printing.Lock()
	defer f.printing.Unlock()
	f.ended++
	if len(report.KubernetesDown) > 0 {
		f.down = append(f.down, c.Name)
	}
	if report.KubernetesUnknown {
		f.unknown = append(f.unknown, c.Name)
	}
	result := newAppliedResult(f.completer(true, c), report)
	advice := f.completer(true, c)
	verified := verifiedText(advice, c, report, report.Elapsed.Round(10*time.Millisecond))
	remarks := advice.Complete(followersText(result.Endpoints)) + openText(result.Open)
	_ = f.print.Line(result, output.Textf("%s (%d of %d)\n%s", verified, f.ended, len(f.clusters), remarks))
}

// kubernetesSummary ends the output, because the remarks about a cluster scroll away while the others run.
func (f *fleet) kubernetesSummary() string {
	text := ""
	if len(f.unknown) > 0 {
		text += "UNKNOWN whether Kubernetes works on " + strings.Join(slices.Sorted(slices.Values(f.unknown)), ", ") + "; see above\n"
	}
	if len(f.down) > 0 {
		text += "KUBERNETES IS DOWN on " + strings.Join(slices.Sorted(slices.Values(f.down)), ", ") + "; the fixes are above\n"
	}
	return text
}

func (f *fleet) printFailure(c *inventory.Cluster, err error) {
	f.printing.Lock()
	defer f.printing.Unlock()
	f.ended++
	_ = f.print.Notice(newErrorLine(f.completer(true, c), c.Name, err), f.failureText(c, err))
}

func (f *fleet) failureText(c *inventory.Cluster, err error) output.Text {
	return func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s: %s\n", c.Name, hintsIn(f.completer(true, c), errorText(err, f.brief(f.err))))
		if failure, ok := errors.AsType[*provision.Failure](err); ok {
			fmt.Fprint(w, detailsText(failure))
		}
		if hint := f.completer(true, c).Complete(finalHint(err)); hint != "" {
			fmt.Fprintf(w, "hint: %s\n", hint)
		}
	}
}

// named returns the names of the clusters that failed.
func (f *fleet) named(failed []error) []string {
	names := []string{}
	for i, err := range failed {
		if err != nil {
			names = append(names, f.clusters[i].Name)
		}
	}
	return names
}

// failure returns an error if any of the clusters failed.
func (f *fleet) failure(ctx context.Context, failed []error) error {
	if names := f.named(failed); len(names) > 0 {
		return &fleetError{ctx.Err(), "failed", names, len(f.clusters)}
	}
	return nil
}

// fleetError names the clusters for which an operation failed. The error of each
// was printed before.
type fleetError struct {
	interrupted error // the error of the context, if any
	what        string
	names       []string
	of          int
}

func (e *fleetError) Error() string {
	return fmt.Sprintf("%d of %d clusters %s: %s", len(e.names), e.of, e.what, strings.Join(e.names, ", "))
}

func (e *fleetError) Unwrap() error { return e.interrupted }

// Hint says how to retry only these clusters.
func (e *fleetError) Hint() string {
	const few = 10
	if len(e.names) > few {
		return "correct the errors above and run the same command again"
	}
	return "correct the errors above and run the same command again with --cluster " + strings.Join(e.names, ",")
}
