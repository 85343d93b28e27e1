package takedown

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
)

// resetOptions has the flags of muster reset, and what it works with.
type resetOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	flags operation.Flags
	data  bool
}

// NewResetCommand returns the command muster reset.
func NewResetCommand(factory *cli.Factory) *cobra.Command {
	o := &resetOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "reset",
		Short:   "uninstall the cluster; keep the data unless --data is given",
		Example: "  muster reset -f lab.yaml --data",
		Long: `reset stops all members and uninstalls the server and its certificates from
every host, after a confirmation. The data stays unless you pass --data, so
apply can start the cluster again.

--data first saves a final snapshot, and deletes nothing if that fails. It
deletes scheduled snapshots only of a copy, or on the former hosts of a cluster.
The certificate directory is always kept.

reset refuses to take the quorum from members on other hosts. To decommission
one host, run muster remove.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	f := cmd.Flags()
	f.BoolVar(&o.data, "data", false, "also delete the data of the members")
	f.BoolVarP(&o.flags.Yes, "yes", "y", false, "skip the confirmation")
	o.flags.AddLose(f, operation.NothingMore)
	o.flags.AddOutage(f, operation.NothingMore)
	o.flags.AddRisks(f)
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

func (o *resetOptions) run(ctx context.Context) error {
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
	hosts := inventories.HostNames(cluster)
	d := o.runner.NewDialog(hosts)
	stays := keptData{advice: o.io.Advice}
	elsewhere, isCopy, saved := false, false, ""
	changes, err := provision.Reset(ctx, cluster, o.runner.Options(ctx, o.flags, d), provision.ResetOptions{
		Data:      o.data,
		Kept:      stays.add,
		Elsewhere: func() { elsewhere = true },
		Review: func(outlook provision.Outlook) (bool, error) {
			isCopy = outlook.Copy
			return d.AskWithRisks(ctx, o.flags, cluster.Name, withFiles(o.io, question.Reset(cluster, outlook, o.data), outlook), o.flags.Consent())
		},
		Saved: func(file string) { saved = file },
	})
	if err := d.End(err); err != nil {
		return err
	}
	result := stays.result(changes)
	if saved != "" {
		result["snapshot"] = saved
	}
	return o.io.Print.Line(result, func(w io.Writer) {
		if changes == 0 {
			fmt.Fprintf(w, "cluster %s: nothing to remove\n%s", cluster.Name, stays.text())
			return
		}
		if elsewhere {
			fate := "their data stays until you pass --data"
			if o.data {
				fate = "their data is deleted"
			}
			fmt.Fprintf(w, "cleared %s; %s; cluster %s has members on other hosts, which were not changed\n%s", strings.Join(hosts, ", "), fate,
				cluster.Name, stays.text())
			return
		}
		kept := "its data stays on the hosts and its certificates stay in %s; to start it again, run muster apply"
		if o.data {
			kept = "its data is deleted, its certificates stay in %s"
		}
		if len(stays.all) > 0 {
			kept = "the data of its members is deleted, its certificates stay in %s"
		}
		fmt.Fprintf(w, "%s is removed from %s; "+kept+"\n%s",
			view.ClusterOrCopy(cluster, isCopy), textfmt.Count(len(hosts), "host"), cluster.PKI.Dir, stays.text())
		if saved != "" {
			fmt.Fprintf(w, "to bring the cluster back, with all its writes:\n  muster %s\n", view.RestoreCommand(saved, isCopy))
		}
	})
}

// withFiles adds the files of a removal to its form, for -o wide.
func withFiles(streams *terminal.Streams, form question.Form, o provision.Outlook) question.Form {
	if streams.Wide {
		form.Details = question.Files(o.Removal)
	}
	return form
}
