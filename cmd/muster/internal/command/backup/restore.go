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
		Short: "create the cluster again from a backup, or bring back a namespace or some keys",
		Long: `restore does one of two different things:

  THE WHOLE CLUSTER  without the flags below. All members stop, and all writes since
                     the backup are lost.
  A PART             with --namespace, --prefix, --key or --undo. The cluster keeps
                     running, and only the listed keys change.

THE WHOLE CLUSTER

restore creates the cluster again, on every host of the inventory, from a snapshot
by muster backup or "etcdctl snapshot save". It works even if no member runs and no
host has data. Everything written since the snapshot is lost. HOST:PATH names a
scheduled snapshot on a host, as muster backup list shows it.

Instead of a file, restore can use the continuous backup: that of the inventory without
an argument, or another one by its place (s3://BUCKET/PREFIX or a directory). --at
selects the state at a time. If several histories could be meant, for example after
the cluster was created again, restore lists them and asks; scripts pass --history.

If a host has data, restore shows what will be lost, and asks for the
name of the cluster (scripts: --yes-lose-writes CLUSTER). Each host builds the new database
beside its running member. Then restore stops all members, moves their data aside and
starts a cluster with a new cluster ID. Afterwards it saves the replaced state as a
snapshot, and prints the command that returns to it. The old data stays on the
hosts, in a directory with the suffix .before-restore- and the time. Delete it when you
no longer need it.

If a run failed or was killed, muster status names the next command. The same command, or restore
without an argument, resumes with the same state. Until the new members have had a quorum,
restore --abort gives it up instead: the old cluster comes back with all its writes.

On other hosts than those of the cluster, restore makes a copy if it sees the original
serve. Otherwise it asks "copy, or replacement?"; scripts pass --copy, or
--yes-lose-writes CLUSTER for a replacement. The question also lists every other risk,
such as a newer backup (--accept-risk CODE) or another server (--yes-outage CLUSTER).

Kubernetes: restore restarts the kube-apiservers, controller managers and schedulers
on the controllers of a stacked cluster, and on the machines in kubernetes.apiservers.
Restart other controller managers yourself, or Services keep their old endpoints.

Revisions: clients, such as a kube-apiserver and its watchers, may have seen
revisions that are not in the snapshot. Therefore the new cluster starts 1000000000
above the highest revision that members, hosts, backups or the state file know of,
and its history starts there. Clients then read everything again.
The margin is enough for 1500 writes per second for a week. With
--bump-revision N the cluster starts at the revision of the snapshot plus N. With 0,
the revisions after the snapshot are used again for other writes.

A PART

restore lists what it will write and asks; scripts pass --yes. It creates the keys that
are missing. With --overwrite it also resets the keys that have changed. It leaves out
keys with a lease, objects that were created again, and other writes that would harm
Kubernetes. If it cannot verify that a key is harmless, it changes nothing; see
--unverified. It prints the command that undoes it. If a run was interrupted, run it
again. With a continuous backup, muster backup history KEY prints the command for a
deleted key.`,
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
	o.flags.AddLose(f, "that the writes since the snapshot are lost, and that new hosts replace it")
	o.flags.AddOutage(f, cli.OtherServerUsage)
	o.flags.AddRisks(f)
	f.BoolVar(&o.makesCopy, "copy", false, cli.CopyUsage)
	f.Int64Var(&o.bump, "bump-revision", cli.DefaultBump,
		"number to add to the revision of the snapshot; without the flag, the default is added to the highest known revision")
	f.BoolVar(&o.abort, "abort", false, "give up an interrupted restore or recovery, and bring the old cluster back")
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
