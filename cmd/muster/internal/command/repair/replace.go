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
		Short:   "replace the dead members of hosts",
		Example: "  muster replace controller-2",
		Long: `replace gives a host a new member if its member is dead: the machine was replaced,
or its data is lost. The machine can have the same address, or a new one that is in
the inventory. Several hosts can be replaced together. Other hosts with dead members
are left out.

A member whose data differs from that of the others (alarm CORRUPT) is replaced,
too, and the alarm ends.

replace removes the dead member from the cluster, installs the host, and adds it
as a learner, which is promoted when it has caught up. Old data on the host is
moved aside, not deleted. Certificates that are still valid are not renewed.
Otherwise replace does the same as apply.

The other members keep serving; a majority of them must be healthy. A healthy
member is not replaced.

You can run replace again at any time; it resumes where it stopped.`,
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
