package setup

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/plan"
)

// planOptions has the flags of muster plan, and what it works with.
type planOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner
	fleet     *fleet.Runner

	flags operation.Flags
}

func newPlanOptions(factory *cli.Factory) *planOptions {
	return &planOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner, fleet: factory.Fleet}
}

// NewPlanCommand returns the command muster plan.
func NewPlanCommand(factory *cli.Factory) *cobra.Command {
	o := newPlanOptions(factory)
	cmd := &cobra.Command{
		Use:     "plan",
		Short:   "show what apply would change, without changing anything",
		Example: "  muster plan\n  muster plan -o wide",
		Long: `plan compares every host with the inventory and prints the drift that apply
would correct. It copies no file, takes no lock and creates no certificate.

On a terminal it summarizes new hosts; -o wide lists every change. Several
clusters share one fingerprint.

exit codes: 0 nothing to do, 2 changes to make, 1 failed or skipped a host`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	f := cmd.Flags()
	f.StringVar(&o.flags.BinaryDir, "binary-dir", "", "compare with musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to read in parallel")
	f.BoolVar(&o.flags.NewCluster, "new-cluster", false, newClusterUsage)
	o.flags.AddOutage(f, "plan a migration between etcd and musterd, which is refused otherwise")
	o.flags.AddLose(f, operation.NothingMore)
	f.BoolVar(&o.flags.Downgrade, "allow-downgrade", false, cli.DowngradeUsage)
	return cmd
}

func (o *planOptions) run(ctx context.Context) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	clusters, isFleet, err := o.inventory.LoadFleet()
	if err == nil {
		err = o.flags.CheckNames(clusters...)
	}
	switch {
	case err != nil:
		return err
	case isFleet:
		return o.planFleet(ctx, clusters)
	}
	cluster := clusters[0]
	p, failed := provision.Plan(ctx, cluster, o.runner.Options(ctx, o.flags, progress.Only(o.io.Err, progress.IsTrouble)))
	if p == nil {
		return o.errors.Explain(failed)
	}
	err = o.io.Print.Document(planJSON{p, p.Fingerprint()}, func(w io.Writer) {
		view.WritePlan(o.io, w, o.io.Out, cluster, p)
		summary := p.Summary()
		if failed != nil {
			summary += " now; the plan is incomplete"
		}
		fmt.Fprintf(w, "cluster %s: %s\n", p.Cluster, summary)
		if !p.Empty() {
			same := o.inventory.Flags(cluster) + o.flags.PlanFlags(p)
			fmt.Fprintf(w, "to apply exactly this plan: muster apply %s --plan %s\n", same, p.Fingerprint())
		}
	})
	if failed != nil {
		return errortext.Answered(failed)
	}
	if err == nil && !p.Empty() {
		return errortext.ErrDrift
	}
	return err
}

// planJSON is a plan in JSON.
type planJSON struct {
	*plan.Plan
	Fingerprint string `json:"fingerprint"`
}
