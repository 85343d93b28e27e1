package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/ui/question"
	"muster/provision"
)

func newRecoverCommand(a *app) *cobra.Command {
	var flags operationFlags
	var from string
	var bump int64
	var newCA, makesCopy bool
	cmd := &cobra.Command{
		Use:     "recover",
		Short:   "rebuild a cluster that has lost its quorum for good, from the data of a member",
		Example: "  muster recover\n  muster recover --from controller-0",
		Long: `recover rebuilds the cluster when the majority of its machines is lost for good. First
enter new machines in the inventory in place of the lost ones, or remove those from it.

recover inspects the data on every host, also of stopped members. It selects the most
complete copy, shows what this copy may lack, and asks for the name of the cluster;
scripts pass --yes-lose-writes CLUSTER instead. Then it creates the cluster again from
this copy, on every host of the inventory. All copies stay on the hosts, in directories
with the suffix .before-restore- and the time.

If a run failed or was killed, run recover again to resume it.

If the copies have different histories, choose one with --from. recover refuses to work
on a cluster that has a quorum, except for such a choice, or for members that still run
after their files were deleted. If no host has data, restore the last backup with
muster restore.

recover restarts the Kubernetes control plane as restore does.

The lost machines must stay off afterwards: recover lists them, and the new endpoints.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			how := provision.RecoverOptions{From: from, BumpRevision: bump, NewCA: newCA, Copy: makesCopy}
			how.AboveKnown = !cmd.Flags().Changed("bump-revision")
			return a.recover(cmd.Context(), flags, how)
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "", "host whose data is used (default the most complete)")
	flags.addLose(f, "that its newest writes may be lost")
	flags.addOutage(f, otherServerUsage)
	flags.addRisks(f)
	f.BoolVar(&makesCopy, "copy", false, "on cloned machines, "+copyUsage)
	f.Int64Var(&bump, "bump-revision", defaultBump,
		"number to add to the revision of the copy; without the flag, the default is added to the highest known revision")
	f.BoolVar(&newCA, "new-ca", false, newCAUsage)
	f.StringVar(&flags.binaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.BoolVar(&flags.downgrade, "allow-downgrade", false, downgradeUsage)
	flags.timeout.addTo(f)
	return cmd
}

func (a *app) recover(ctx context.Context, flags operationFlags, how provision.RecoverOptions) error {
	if err := flags.check(); err != nil {
		return err
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	how.From = hostname.Of(how.From, cluster)
	if err := flags.checkNames(cluster); err != nil {
		return err
	}
	d := a.newDialog(hostNames(cluster))
	how.Confirm = func(find provision.RecoveryChoice) (bool, error) {
		if err := a.print.Notice(map[string]any{"time": time.Now(), "kind": "found", "found": find}, nil); err != nil {
			return false, err
		}
		return d.askWithRisks(ctx, flags, cluster.Name, question.Recover(cluster, find), flags.consentToLose(cluster, ""))
	}
	o := a.options(ctx, flags, d)
	o.AskKubernetes = a.output == outputText
	report, err := provision.Recover(ctx, cluster, o, how)
	if err := d.end(err); err != nil {
		return err
	}
	err = a.print.Line(newRestoreResult(report), func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s is rebuilt with %s and verified: %s in %v\n\n", cluster.Name, count(report.Snapshot.Keys, "key"),
			count(report.Changes, "change"), a.worked(report.Elapsed))
		printMembers(w, report.Status)
		printAftermath(w, cluster, report, len(a.selected) > 0)
		fmt.Fprint(w, remainingText(report.Remaining))
	})
	return cmp.Or(err, controlPlaneError(report))
}
