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
		Use:        "apply",
		SuggestFor: []string{"install", "upgrade", "update", "up", "deploy"},
		Short:      "install or update the cluster as the inventory says, and verify it",
		Example:    "  muster apply\n  muster apply -f prod.yaml --yes",
		Long: `apply installs the server and its certificates on every host of the inventory,
starts the members, and verifies the cluster: every member is healthy, all agree
on the member list and on one leader, and a value written through one member can
be read from all of them.

It shows its plan and asks for confirmation; -o wide has every change. If the hosts
change before you confirm, it stops without making changes.

You can run apply again at any time. It changes only what differs from the
inventory, and resumes a run that failed or was killed.

  - New hosts join as learners and are promoted when they have caught up.
  - Members that are no longer in the inventory are removed from the cluster.
    If it has only new hosts, the cluster moves to them.
  - A kube-apiserver in a static pod gets the list of the members before any of
    them leaves. For one in a systemd unit, apply prints the flag.
  - Members are restarted one at a time while the others keep the quorum, the
    leader last. If the first one does not start with the new files, it is
    rolled back.
  - Data is never deleted.
  - A server that cannot use the present data, such as etcd after musterd, needs
    --yes-outage CLUSTER. All members then stop, and start again with all writes.
  - A minority of hosts that cannot be reached, or fail a check, is left out. apply
    makes the changes that cannot cost the quorum, and exits with 1.
  - If no host has data, but the certificate directory, the state file or the
    continuous backup shows that the cluster existed, apply stops. So it does if one
    of them cannot be read. Run muster restore, or pass --new-cluster.
  - The exit code is 1 if status would report a problem afterwards.

An inventory can have several clusters, one per YAML document, and --file can be
a directory or be repeated. apply changes one cluster at a time, in the order of
the files or of --cluster, and stops at the first that fails after its change has
begun. The same command then finishes the rest.`,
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
