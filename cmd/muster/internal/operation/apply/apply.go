// Package apply has what muster apply and muster replace share: it shows the plan of one cluster, asks, applies it
// and prints the result.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Applier runs apply and replace on one cluster.
type Applier struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	runner    *operation.Runner
}

// New returns an Applier. It loads the inventory again after it has added host keys to it.
func New(streams *terminal.Streams, prompter *prompt.Prompter, loader *inventories.Loader, runner *operation.Runner) *Applier {
	return &Applier{io: streams, prompt: prompter, inventory: loader, runner: runner}
}

// Run runs apply, or replace for some hosts, and prints the result.
func (a *Applier) Run(ctx context.Context, flags operation.Flags, cluster *inventory.Cluster, replaced []string) error {
	a.runner.Progress.Brief = true
	d := a.runner.NewDialog(inventories.HostNames(cluster))
	d.Plans = true
	o := a.runner.Options(ctx, flags, d)
	strict := len(replaced) == 0 && !flags.AllowProblems // a replacement is one step of a repair
	o.AskKubernetes, o.AwaitHealth = true, strict
	isNew, moves := false, false
	o.Approved, o.Show = flags.Approved, func(p *plan.Plan) {
		isNew, moves = isNew || view.CreatesCluster(cluster, p), moves || changesURLs(p)
		if !flags.Asks() && !p.Empty() && !a.io.Live() { // a prompt has shown the plan, and a live display replaces it
			_ = a.io.Print.Notice(view.NewPlanEvent(p), func(w io.Writer) { view.WritePlan(a.io, w, w, cluster, p) })
		}
		d.Resume()
	}
	keys := keyOffer{inventory: a.inventory, runner: a.runner, cluster: cluster, open: flags.Asks() && a.prompt.CanPrompt()}
	if flags.Asks() {
		o.Confirm = func(ctx context.Context, p *plan.Plan) (bool, error) {
			d.Stop(false) // a further plan
			if err := keys.beforePlan(ctx, p); err != nil {
				return false, err
			}
			return a.confirmPlan(ctx, cluster, p, replaced)
		}
	}
	report, err := provision.ReplaceHosts(ctx, cluster, o, replaced) // without hosts it is Apply
	d.Stop(err == nil)
	if changed, failed := keys.afterRun(ctx, err); failed != nil {
		return failed
	} else if changed != nil {
		flags.NewCluster = flags.NewCluster && err != nil
		return a.Run(ctx, flags, changed, replaced)
	}
	if errors.Is(err, provision.ErrNotNew) {
		err = usage.Error(fmt.Errorf("%w: cluster %s exists", provision.ErrNotNew, cluster.Name), hint.Of(err))
	}
	if err != nil && len(replaced) > 0 {
		err = cmp.Or(a.runner.NotInstalled(ctx, cluster), err)
	}
	if err := d.End(err); err != nil {
		return err
	}
	err = a.io.Print.Line(view.NewAppliedResult(a.io.Advice, report), func(w io.Writer) { a.printApplied(w, cluster, report, isNew, moves) })
	if err != nil || !strict {
		return err
	}
	return errortext.Remaining(len(report.Problems()) + len(report.OutdatedLists))
}

// ErrUnconfirmed is returned when apply has to ask, but has no terminal.
var ErrUnconfirmed = usage.Error(prompt.ErrNoTerminal, "run it on a terminal, or pass --yes; muster plan shows the changes")

// confirmPlan shows the plan and asks for confirmation.
func (a *Applier) confirmPlan(ctx context.Context, cluster *inventory.Cluster, p *plan.Plan, replaced []string) (bool, error) {
	if p.Overview.Harmful { // the question about that harm follows, and stands for this one
		if changes := *p; a.prompt.CanPrompt() {
			changes.Risks = slices.DeleteFunc(slices.Clone(p.Risks), func(r plan.Risk) bool { return r.Flag != "--yes" }) // it lists the others
			view.WritePlan(a.io, a.io.Err, a.io.Err, cluster, &changes)
		}
		return true, nil
	}
	if !a.prompt.CanPrompt() {
		return false, ErrUnconfirmed
	}
	if len(replaced) == 0 {
		view.WritePlan(a.io, a.io.Err, a.io.Err, cluster, p)
		return a.prompt.AskYes(ctx, fmt.Sprintf("cluster %s: %s. Continue? [y/N] ", p.Cluster, p.Summary()))
	}
	form, listed := question.Replace(cluster, replaced, p)
	if !a.io.Brief(a.io.Err) {
		listed = p
	}
	view.WritePlan(a.io, a.io.Err, a.io.Err, cluster, listed)
	return a.prompt.Ask(ctx, form, prompt.Consent{})
}
