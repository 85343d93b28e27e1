package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// defaultBump is the recommendation of etcd's operations guide for a snapshot that
// is up to a week old, at 1500 writes per second.
const defaultBump = 1_000_000_000

const newCAUsage = "create a new CA if certificates are needed and the CA key is lost; every client then needs new files"

const (
	copyUsage        = "make a separate cluster, which leaves the backups, the ledger and the kube-apiservers of the original alone"
	otherServerUsage = "that its hosts get another server"
)

func newRestoreCommand(a *app) *cobra.Command {
	var flags operationFlags
	var bump int64
	var newCA, abort, makesCopy bool
	var source backups.Source
	var part partFlags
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.File = args[0]
			}
			if abort {
				return a.abortRestore(cmd.Context(), cmd.Flags(), flags)
			}
			wanted, err := part.wanted(cmd.Flags())
			if err != nil {
				return err
			}
			if wanted {
				return a.restorePart(cmd.Context(), flags, source, part)
			}
			flags.yes = part.yes
			how := provision.RestoreOptions{BumpRevision: bump, AboveKnown: !cmd.Flags().Changed("bump-revision"), NewCA: newCA, Copy: makesCopy}
			return a.restore(cmd.Context(), flags, source, how)
		},
	}
	f := cmd.Flags()
	f.StringVar(&source.At, "at", "", "restore the state of the continuous backup at this time, such as 2026-12-18T14:05 or \"10m ago\" (default the newest)")
	f.StringVar(&source.History, "history", "", historyUsage)
	f.StringVar(&source.Identity, "identity", "", identityUsage)
	flags.addLose(f, "that the writes since the snapshot are lost, and that new hosts replace it")
	flags.addOutage(f, otherServerUsage)
	flags.addRisks(f)
	f.BoolVar(&makesCopy, "copy", false, copyUsage)
	f.Int64Var(&bump, "bump-revision", defaultBump, "number to add to the revision of the snapshot; without the flag, the default is added to the highest known revision")
	f.BoolVar(&abort, "abort", false, "give up an interrupted restore or recovery, and bring the old cluster back")
	f.BoolVar(&newCA, "new-ca", false, newCAUsage)
	f.StringVar(&flags.binaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.BoolVar(&flags.downgrade, "allow-downgrade", false, downgradeUsage)
	flags.timeout.addTo(f)
	part.addTo(f)
	return cmd
}

func (a *app) restore(ctx context.Context, flags operationFlags, source backups.Source, how provision.RestoreOptions) error {
	if err := flags.check(); err != nil {
		return err
	}
	if how.BumpRevision < 0 {
		return usage.Error(fmt.Errorf("invalid --bump-revision %d: revisions cannot decrease", how.BumpRevision), "omit the flag, or use 0 to continue at the revision of the snapshot")
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	if err := flags.checkNames(cluster); err != nil {
		return err
	}
	d := a.newDialog(hostNames(cluster))
	state, err := source.Prepare(ctx, cluster, a.options(ctx, flags, d), &how, func(states []provision.ArchivedState) (int, error) {
		return a.chooseHistory(ctx, cluster, states)
	})
	if err != nil {
		return err
	}
	defer source.Discard(cluster, how.File)
	isOlderThanAsked := state != nil && (state.Periodic || source.AfterNewest(state.Spans))
	if !a.brief(a.err) || isOlderThanAsked { // else the form has the time
		printLastWrite(a.err, source, state)
	}
	first := "the history of the cluster starts" // a resumed restore does not ask, and clients may have written since
	how.Confirm = func(loss provision.Loss) (bool, error) {
		first = "new writes continue"
		if err := a.print.Notice(map[string]any{"time": time.Now(), "kind": "loss", "loss": loss}, nil); err != nil {
			return false, err
		}
		answer := flags.consentToLose(cluster, loss.Instead)
		if loss.Drill { // with the inventory of the original, the other flag would replace its data
			answer = flags.consent()
		}
		form := question.Restore(cluster, loss, agoText(time.Since(loss.Source.Time)), defaultBump)
		return d.askWithRisks(ctx, flags, cluster.Name, form, answer)
	}
	if a.canPrompt() && len(flags.lose) == 0 {
		how.AskCopy = func(cause string) (bool, error) { return d.askCopy(ctx, cluster, cause) }
	}
	o := a.options(ctx, flags, d)
	o.AskKubernetes = a.output == outputText
	report, err := provision.Restore(ctx, cluster, o, how)
	if err := d.end(err); err != nil {
		return err
	}
	err = a.print.Line(newRestoreResult(report), func(w io.Writer) {
		fmt.Fprintf(w, "%s is restored to revision %d and verified: %s in %v\n", clusterOrCopy(cluster, report.Copy), report.Snapshot.Revision,
			count(report.Changes, "change"), a.worked(report.Elapsed))
		if report.Revision != report.Snapshot.Revision {
			fmt.Fprintf(w, "%s at revision %d\n", first, report.Revision)
		}
		fmt.Fprintln(w)
		printMembers(w, report.Status)
		printAftermath(w, cluster, report, len(a.selected) > 0)
		fmt.Fprint(w, remainingText(report.Remaining))
	})
	return cmp.Or(err, controlPlaneError(report))
}

// restoreResult is the last line of the JSON output of restore and recover.
type restoreResult struct {
	applyResult
	Revision int64  `json:"revision"`
	Before   string `json:"before,omitempty"`
	NewCA    bool   `json:"newCA,omitempty"`
	provision.Moves
	ControlPlane provision.ControlPlane `json:"controlPlane"`
}

func newRestoreResult(r *provision.RestoreReport) restoreResult {
	return restoreResult{applyResult: newApplyResult(r.Changes, r.Elapsed, r.Status), Revision: r.Revision, Before: r.Before, NewCA: r.NewCA, Moves: r.Moves, ControlPlane: r.ControlPlane}
}

// printAftermath prints what is left for the operator to do after a restore or a recovery.
func printAftermath(w io.Writer, cluster *inventory.Cluster, r *provision.RestoreReport, several bool) {
	text := movesText(r.Moves)
	if left := r.ControlPlane.Left; len(left) > 0 {
		text = strings.Join(left, "\n") + "\n" + text
	}
	if ready := r.ControlPlane.Ready; len(ready) > 0 {
		text = "restarted and ready: " + strings.Join(ready, ", ") + "\n" + text
	}
	if r.NewCA {
		text += "the CA is new: every client needs new certificate files from " + provision.ClientFilesFrom(cluster) + "\n"
	}
	if r.Before != "" {
		text += fmt.Sprintf("to return to the state before:\n  %s %s %s\n", invocation("muster"), restoreCommand(r.Before, r.Copy),
			inventoryFlags(cluster, several))
	}
	fmt.Fprint(w, "\n"+text)
}

func clusterOrCopy(cluster *inventory.Cluster, isCopy bool) string {
	if isCopy {
		return "the copy of cluster " + cluster.Name
	}
	return "cluster " + cluster.Name
}

func restoreCommand(file string, isCopy bool) string {
	if isCopy {
		return snapshot.RestoreCommand(file) + " --copy"
	}
	return snapshot.RestoreCommand(file)
}

func controlPlaneError(r *provision.RestoreReport) error {
	if !r.ControlPlane.Failed {
		return nil
	}
	return hint.Add(errors.New("the data is restored, but Kubernetes does not work yet"), "do not restore again; repair and restart the components that the result names")
}

func movesText(m provision.Moves) string {
	var b strings.Builder
	if len(m.LeftBehind) > 0 {
		b.WriteString("the machines of these former members must stay off, or be erased; together they could serve the old data:\n")
	}
	for _, left := range m.LeftBehind {
		if at, err := url.Parse(left.ClientURL); err == nil && at.Hostname() == left.Name { // the backup has no names
			fmt.Fprintf(&b, "  %s\n", left.ClientURL)
		} else {
			fmt.Fprintf(&b, "  %s (formerly %s)\n", left.ClientURL, left.Name)
		}
	}
	if len(m.Gone) > 0 {
		fmt.Fprintf(&b, "every client that uses %s needs the new endpoints, also Prometheus (muster monitoring DIR) and a kube-apiserver that muster has not changed (--etcd-servers):\n  %s\n", strings.Join(m.Gone, " or "), strings.Join(m.Endpoints, ","))
	}
	return b.String()
}

// consentToLose answers the question of a restore or a recovery. Neither --yes nor --yes-outage does.
func (f operationFlags) consentToLose(cluster *inventory.Cluster, instead string) consent {
	return consent{given: len(f.lose) > 0, flag: "--" + loseFlag + " " + cluster.Name, instead: instead}
}

// askCopy asks what a restore on other hosts is. Any other answer ends the command.
func (d *dialog) askCopy(ctx context.Context, cluster *inventory.Cluster, cause string) (isCopy bool, _ error) {
	open := d.app.risks.open(cluster.Name)
	fmt.Fprint(d.app.err, d.app.advice.Complete(question.CopyOrReplacement(cluster, cause).With(open).Text()))
	typed, err := d.app.readLine(ctx, "Copy, or replacement? For a copy, type copy. Type the name of the cluster to replace it: ")
	switch {
	case err != nil:
		return false, err
	case strings.EqualFold(typed, "copy"):
		return true, nil
	case typed == cluster.Name, strings.EqualFold(typed, "replacement"):
		d.app.risks.answer(open)
		return false, nil
	}
	return false, provision.ErrDeclined
}
