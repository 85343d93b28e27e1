package repair

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/operation/apply"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// replaceOptions has the flags of muster replace, and what it works with.
type replaceOptions struct {
	inventory *inventories.Loader
	applier   *apply.Applier

	flags operation.Flags
}

// NewReplaceCommand returns the command muster replace.
func NewReplaceCommand(factory *cli.Factory) *cobra.Command {
	o := &replaceOptions{inventory: factory.Inventory, applier: apply.New(factory.IO, factory.Prompt, factory.Inventory, factory.Runner)}
	cmd := &cobra.Command{
		Use:     "replace HOST...",
		Short:   "replace failed members",
		Example: "  muster replace controller-2",
		Long: `replace gives a host a new member after the loss of its machine or its data, or
a CORRUPT alarm. The cluster stays available, and a majority of its members must
be healthy.

The host can keep its address, or get a new one in the inventory. replace
removes the failed member, installs the host as apply does, and adds a learner,
which is promoted when it has caught up. Old data is kept as a backup, and valid
certificates stay. Healthy members and other failed members are left alone.

To resume an interrupted replacement, run it again.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage.Error(errors.New("replace needs the name of a host"), inventories.ListHosts)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	o.flags.AddApplyFlags(cmd)
	return cmd
}

func (o *replaceOptions) run(ctx context.Context, hosts []string) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	if err := o.flags.CheckNames(cluster); err != nil {
		return err
	}
	hosts = hostname.OfEach(hosts, cluster)
	if _, err := provision.Select(cluster, hosts); err != nil {
		return usage.Error(err, inventories.ListHosts)
	}
	return o.applier.Run(ctx, o.flags, cluster, hosts)
}
