package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// restoreOptions has the flags of muster restore, and what it works with.
type restoreOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	flags     operation.Flags
	bump      int64
	newCA     bool
	abort     bool
	makesCopy bool
	source    backups.Source
	part      partFlags
}

// NewRestoreCommand returns the command muster restore.
func NewRestoreCommand(factory *cli.Factory) *cobra.Command {
	o := &restoreOptions{io: factory.IO, prompt: factory.Prompt, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:   "restore [FILE|LOCATION]",
		Short: "restore the cluster, a namespace or some keys from a backup",
		Long: `restore recreates the whole cluster from a backup, which loses all later writes.
With --namespace, --prefix or --key, it restores only those keys while the
cluster runs.

The source is a snapshot (FILE or HOST:PATH), a backup location, or by default
the continuous backup of the inventory.

A full restore works even if no host has data. Otherwise it shows what will be
lost and asks for the cluster name; scripts pass --yes-lose-writes CLUSTER. It
keeps the old data on the hosts and prints the rollback command. On other hosts,
it creates a copy (--copy) or a replacement. Restart the controller managers
that the inventory does not list, or Services keep their old endpoints.

To resume an interrupted restore, run it again. --abort rolls it back until the
new members have reached a quorum.

A partial restore lists the missing keys, asks, creates them, and prints the
undo command. It skips keys with a lease and writes that would damage
Kubernetes.

The default of --bump-revision covers 1500 writes per second for a week.
docs/restore.md and docs/rules-restore.md explain the details.`,
		Example: `  muster restore prod.db
  muster restore --at 2026-12-18T14:05 --namespace bank
  muster restore prod.db --prefix /registry/secrets/bank/`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), cmd.Flags(), args) },
	}
	f := cmd.Flags()
	f.StringVar(&o.source.At, "at", "",
		"restore the state of the continuous backup at this time, such as 2026-12-18T14:05 or \"10m ago\" (default the newest)")
	f.StringVar(&o.source.History, "history", "", cli.HistoryUsage)
	f.StringVar(&o.source.Identity, "identity", "", cli.IdentityUsage)
	o.flags.AddLose(f, "accept the loss of all writes since the backup, and a replacement on new hosts")
	o.flags.AddOutage(f, cli.OtherServerUsage)
	o.flags.AddRisks(f)
	f.BoolVar(&o.makesCopy, "copy", false, cli.CopyUsage)
	f.Int64Var(&o.bump, "bump-revision", cli.DefaultBump,
		"number to add to the revision of the snapshot; without the flag, the default is added to the highest known revision")
	f.BoolVar(&o.abort, "abort", false, "roll back an interrupted restore or recovery")
	f.BoolVar(&o.newCA, "new-ca", false, cli.NewCAUsage)
	f.StringVar(&o.flags.BinaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.BoolVar(&o.flags.Downgrade, "allow-downgrade", false, cli.DowngradeUsage)
	o.flags.Timeout.AddTo(f)
	o.part.addTo(f)
	return cmd
}

func (o *restoreOptions) run(ctx context.Context, given *pflag.FlagSet, args []string) error {
	if len(args) > 0 {
		o.source.File = args[0]
	}
	if o.abort {
		return o.abortRestore(ctx, given)
	}
	wanted, err := o.part.wanted(given)
	if err != nil {
		return err
	}
	if wanted {
		return o.restorePart(ctx)
	}
	o.flags.Yes = o.part.yes
	how := provision.RestoreOptions{BumpRevision: o.bump, AboveKnown: !given.Changed("bump-revision"), NewCA: o.newCA, Copy: o.makesCopy}
	return o.restoreWhole(ctx, how)
}

func (o *restoreOptions) restoreWhole(ctx context.Context, how provision.RestoreOptions) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	if how.BumpRevision < 0 {
		return usage.Error(fmt.Errorf("invalid --bump-revision %d: revisions cannot decrease", how.BumpRevision),
			"omit the flag, or use 0 to continue at the revision of the snapshot")
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	if err := o.flags.CheckNames(cluster); err != nil {
		return err
	}
	d := o.runner.NewDialog(inventories.HostNames(cluster))
	state, err := o.source.Prepare(ctx, cluster, o.runner.Options(ctx, o.flags, d), &how, func(states []provision.ArchivedState) (int, error) {
		return o.chooseHistory(ctx, cluster, states)
	})
	if err != nil {
		return err
	}
	defer o.source.Discard(cluster, how.File)
	isOlderThanAsked := state != nil && (state.Periodic || o.source.AfterNewest(state.Spans))
	if !o.io.Brief(o.io.Err) || isOlderThanAsked { // else the form has the time
		view.PrintLastWrite(o.io.Err, o.source, state)
	}
	first := "the history of the cluster starts" // a resumed restore does not ask, and clients may have written since
	how.Confirm = func(loss provision.Loss) (bool, error) {
		first = "new writes continue"
		if err := o.io.Print.Notice(map[string]any{"time": time.Now(), "kind": "loss", "loss": loss}, nil); err != nil {
			return false, err
		}
		answer := o.flags.ConsentToLose(cluster, loss.Instead)
		if loss.Drill { // with the inventory of the original, the other flag would replace its data
			answer = o.flags.Consent()
		}
		form := question.Restore(cluster, loss, textfmt.Ago(time.Since(loss.Source.Time)), cli.DefaultBump)
		return d.AskWithRisks(ctx, o.flags, cluster.Name, form, answer)
	}
	if o.prompt.CanPrompt() && len(o.flags.Lose) == 0 {
		how.AskCopy = func(cause string) (bool, error) { return d.AskCopy(ctx, cluster, cause) }
	}
	opts := o.runner.Options(ctx, o.flags, d)
	opts.AskKubernetes = o.io.Format == output.Plain
	report, err := provision.Restore(ctx, cluster, opts, how)
	if err := d.End(err); err != nil {
		return err
	}
	err = o.io.Print.Line(view.NewRestoreResult(report), func(w io.Writer) {
		fmt.Fprintf(w, "%s is restored to revision %d and verified: %s in %v\n", view.ClusterOrCopy(cluster, report.Copy),
			report.Snapshot.Revision,
			textfmt.Count(report.Changes, "change"), o.prompt.Worked(report.Elapsed))
		if report.Revision != report.Snapshot.Revision {
			fmt.Fprintf(w, "%s at revision %d\n", first, report.Revision)
		}
		fmt.Fprintln(w)
		view.PrintMembers(w, report.Status)
		view.PrintAftermath(w, cluster, report, o.inventory.Flags(cluster))
		fmt.Fprint(w, view.RemainingText(report.Remaining))
	})
	return cmp.Or(err, errortext.ControlPlane(report))
}
