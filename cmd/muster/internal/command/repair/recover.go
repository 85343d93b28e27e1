package repair

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
)

// recoverOptions has the flags of muster recover, and what it works with.
type recoverOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	runner    *operation.Runner

	flags     operation.Flags
	from      string
	bump      int64
	newCA     bool
	makesCopy bool
}

// NewRecoverCommand returns the command muster recover.
func NewRecoverCommand(factory *cli.Factory) *cobra.Command {
	o := &recoverOptions{io: factory.IO, prompt: factory.Prompt, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "recover",
		Short:   "rebuild a cluster that has permanently lost its quorum",
		Example: "  muster recover\n  muster recover --from controller-0",
		Long: `recover rebuilds the cluster from the data of a surviving member after the
permanent loss of the majority. First replace the lost hosts in the inventory,
or remove them from it.

It selects the most complete data, shows which writes may be lost, and asks for
the cluster name; scripts pass --yes-lose-writes CLUSTER. If the timelines
differ, choose a host with --from. The old data stays on the hosts, and the
control plane is restarted as by restore. The lost hosts must stay off
afterwards.

To resume an interrupted recovery, run it again. recover refuses a cluster with
a quorum, unless you choose a timeline or its members run on deleted files. If
no host has data, run muster restore.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			how := provision.RecoverOptions{From: o.from, BumpRevision: o.bump, NewCA: o.newCA, Copy: o.makesCopy}
			how.AboveKnown = !cmd.Flags().Changed("bump-revision")
			return o.run(cmd.Context(), how)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "", "host whose data is used (default the most complete)")
	o.flags.AddLose(f, "accept that the newest writes may be lost")
	o.flags.AddOutage(f, cli.OtherServerUsage)
	o.flags.AddRisks(f)
	f.BoolVar(&o.makesCopy, "copy", false, "on cloned machines, "+cli.CopyUsage)
	f.Int64Var(&o.bump, "bump-revision", cli.DefaultBump,
		"number to add to the revision of the copy; without the flag, the default is added to the highest known revision")
	f.BoolVar(&o.newCA, "new-ca", false, cli.NewCAUsage)
	f.StringVar(&o.flags.BinaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.BoolVar(&o.flags.Downgrade, "allow-downgrade", false, cli.DowngradeUsage)
	o.flags.Timeout.AddTo(f)
	return cmd
}

func (o *recoverOptions) run(ctx context.Context, how provision.RecoverOptions) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	how.From = hostname.Of(how.From, cluster)
	if err := o.flags.CheckNames(cluster); err != nil {
		return err
	}
	d := o.runner.NewDialog(inventories.HostNames(cluster))
	how.Confirm = func(find provision.RecoveryChoice) (bool, error) {
		if err := o.io.Print.Notice(map[string]any{"time": time.Now(), "kind": "found", "found": find}, nil); err != nil {
			return false, err
		}
		return d.AskWithRisks(ctx, o.flags, cluster.Name, question.Recover(cluster, find), o.flags.ConsentToLose(cluster, ""))
	}
	opts := o.runner.Options(ctx, o.flags, d)
	opts.AskKubernetes = o.io.Format == output.Plain
	report, err := provision.Recover(ctx, cluster, opts, how)
	if err := d.End(err); err != nil {
		return err
	}
	err = o.io.Print.Line(view.NewRestoreResult(report), func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s is rebuilt with %s and verified: %s in %v\n\n", cluster.Name, textfmt.Count(report.Snapshot.Keys, "key"),
			textfmt.Count(report.Changes, "change"), o.prompt.Worked(report.Elapsed))
		view.PrintMembers(w, report.Status)
		view.PrintAftermath(w, cluster, report, o.inventory.Flags(cluster))
		fmt.Fprint(w, view.RemainingText(report.Remaining))
	})
	return cmp.Or(err, errortext.ControlPlane(report))
}
