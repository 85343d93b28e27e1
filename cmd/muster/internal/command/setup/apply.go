package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/operation/apply"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision/remote"
)

// applyOptions has the flags of muster apply, and what it works with.
type applyOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	runner    *operation.Runner
	fleet     *fleet.Runner
	applier   *apply.Applier
	// plan runs instead with --dry-run.
	plan *planOptions

	flags    operation.Flags
	strategy fleet.Strategy
	dryRun   bool
}

// NewApplyCommand returns the command muster apply.
func NewApplyCommand(factory *cli.Factory) *cobra.Command {
	o := &applyOptions{
		io: factory.IO, prompt: factory.Prompt, inventory: factory.Inventory, runner: factory.Runner, fleet: factory.Fleet,
		applier: apply.New(factory.IO, factory.Prompt, factory.Inventory, factory.Runner), plan: newPlanOptions(factory),
	}
	cmd := &cobra.Command{
		Use:     "apply",
		Short:   "install, upgrade or scale the cluster to match the inventory",
		Example: "  muster apply\n  muster apply -f prod.yaml --yes",
		Long: `apply installs, upgrades and scales the cluster to match the inventory, and then
verifies that every member is healthy. It shows its plan and asks before it
changes a host.

  - It changes only what differs, and resumes an interrupted run.
  - New hosts join as learners. Members that the inventory no longer lists are
    removed, after the kube-apiservers in static pods got the new endpoints.
  - Members restart one at a time, the leader last. If the first does not
    start, it is rolled back. The data of a member is never deleted.
  - A migration from musterd to etcd stops all members (--yes-outage).
  - An unreachable minority of the hosts is skipped, and the exit code is 1.
  - If the cluster existed and no host has data, apply stops. Run muster
    restore, or pass --new-cluster.

The exit code is 1 if status would report a problem. Several clusters are
changed one at a time, until the first failure.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	o.flags.AddApplyFlags(cmd)
	o.strategy.AddTo(cmd.Flags())
	cmd.Flags().BoolVar(&o.flags.NewCluster, "new-cluster", false, newClusterUsage)
	cmd.Flags().BoolVar(&o.flags.Downgrade, "allow-downgrade", false, cli.DowngradeUsage)
	o.flags.AddAllowProblems(cmd)
	o.flags.AddLose(cmd.Flags(), operation.NothingMore)
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false,
		"print the plan and change nothing, as muster plan does; the exit code is 0 also if there are changes")
	return cmd
}

func (o *applyOptions) run(ctx context.Context) error {
	if !o.dryRun {
		return o.applyAll(ctx)
	}
	o.plan.flags = o.flags
	if err := o.plan.run(ctx); !errors.Is(err, errortext.ErrDrift) {
		return err
	}
	return nil
}

const newClusterUsage = "create an empty cluster on hosts without data, although this cluster existed before, or may have"

// applyAll applies the inventory of every cluster.
func (o *applyOptions) applyAll(ctx context.Context) error {
	if err := cmp.Or(o.flags.Check(), o.strategy.Check()); err != nil {
		return err
	}
	clusters, isFleet, err := o.inventory.LoadFleet()
	if err == nil {
		err = o.flags.CheckNames(clusters...)
	}
	switch {
	case err != nil:
		return err
	case len(clusters) > 1 && len(o.flags.Risks) > 0:
		return usage.Error(fmt.Errorf("--%s is for one cluster, but the inventory has %d", operation.RiskFlag, len(clusters)),
			"select that cluster with --cluster")
	case isFleet || isFleetFingerprint(o.flags.Approved):
		o.runner.Progress.Brief = true
		return o.applyFleet(ctx, clusters)
	}
	if o.flags.Kept == nil { // the run with the corrected inventory uses the uploads of this one
		o.flags.Kept = new(remote.Kept)
		defer o.flags.Kept.Close()
	}
	return o.applyAtOwnAddresses(ctx, clusters[0], o.applier.Run(ctx, o.flags, clusters[0], nil))
}
