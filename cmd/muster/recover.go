package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/recovery"
)

func newRecoverCommand(a *app) *cobra.Command {
	var flags operationFlags
	var lose, from string
	var bump int64
	var newCA bool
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
			return a.recover(cmd.Context(), flags, lose, provision.RecoverOptions{From: from, BumpRevision: bump, AboveKnown: !cmd.Flags().Changed("bump-revision"), NewCA: newCA})
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "", "host whose data is used (default the most complete)")
	f.StringVar(&lose, "yes-lose-writes", "", "skip the confirmation: name of the cluster whose newest writes may be lost")
	f.Int64Var(&bump, "bump-revision", defaultBump, "number to add to the revision of the copy; without the flag, the default is added to the highest known revision")
	f.BoolVar(&newCA, "new-ca", false, newCAUsage)
	f.StringVar(&flags.binaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.BoolVar(&flags.downgrade, "allow-downgrade", false, downgradeUsage)
	flags.timeout.addTo(f)
	return cmd
}

func (a *app) recover(ctx context.Context, flags operationFlags, lose string, how provision.RecoverOptions) error {
	if err := flags.check(); err != nil {
		return err
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	how.From = inventories.HostName(how.From, cluster)
	if lose != "" && lose != cluster.Name {
		return usage.Error(fmt.Errorf("--yes-lose-writes names cluster %q, but the inventory has cluster %q", lose, cluster.Name), "correct the flag, or pass the inventory of that cluster with --file")
	}
	r := a.lineReporter(a.err)
	how.Confirm = func(find recovery.Find) (bool, error) {
		if err := a.print.Notice(map[string]any{"time": time.Now(), "kind": "found", "found": find}, output.Textf("%s%s", findText(find), restartsText(cluster))); err != nil {
			return false, err
		}
		return a.askName(ctx, find.Cluster, lose != "")
	}
	o := a.options(ctx, flags, r)
	o.AskKubernetes = a.output == outputText
	report, err := provision.Recover(ctx, cluster, o, how)
	if errors.Is(err, provision.ErrDeclined) {
		return errNameNotTyped
	}
	if err != nil {
		return a.explain(err)
	}
	err = a.print.Line(newRestoreResult(report), func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s is rebuilt with %s and verified: %s in %v\n\n", cluster.Name, count(report.Snapshot.Keys, "key"),
			count(report.Changes, "change"), a.worked(report.Elapsed))
		printMembers(w, report.Status)
		printAftermath(w, cluster, report, len(a.selected) > 0)
		fmt.Fprint(w, kubernetesText(a.advice, &provision.Report{Remaining: report.Remaining}))
	})
	return cmp.Or(err, controlPlaneError(report))
}

func findText(f recovery.Find) string {
	var b strings.Builder
	other := func(c recovery.Copy) bool { return c.Differs || c.Cluster != f.Copies[0].Cluster }
	for i, c := range f.Copies {
		fmt.Fprintf(&b, "%s: term %d, index %d", c.Host, c.Term, c.Index)
		if c.Time != nil {
			fmt.Fprintf(&b, ", last write %s", c.Time.Local().Format("2006-01-02 15:04:05"))
		}
		if c.Revision > 0 && slices.ContainsFunc(f.Copies, other) {
			fmt.Fprintf(&b, ", revision %d", c.Revision)
		}
		if other(c) {
			b.WriteString(" (another history: ITS WRITES ARE LOST)")
		}
		if i == 0 {
			b.WriteString(" (the source)")
		}
		b.WriteString("\n")
	}
	for _, name := range f.Without {
		fmt.Fprintf(&b, "%s: no data\n", name)
	}
	if f.Complete {
		b.WriteString("the copy has every acknowledged write\n  (unless a disk was rolled back to an earlier state: " +
			"nothing that is left shows that)\n")
	} else if len(f.Without) == 0 && len(f.Copies) >= f.Copies[0].Voters && f.Copies[0].Voters > 0 {
		fmt.Fprintf(&b, "WRITES THAT THE COPY ON %s LACKS ARE LOST\n", f.Copies[0].Host)
	} else {
		fmt.Fprintf(&b, "WRITES THAT ONLY THE LOST MEMBERS HAD ARE LOST: the newest ones may not have reached %s\n", f.Copies[0].Host)
	}
	for _, doubt := range f.Doubts {
		b.WriteString(doubt + "\n")
	}
	if s := f.Backup; s != nil {
		fmt.Fprintf(&b, "THE CONTINUOUS BACKUP HAS NEWER WRITES than the copy, up to %s: muster restore --history %s keeps them\n", s.To.Local().Format(timeFormat), s.Name())
	}
	b.WriteString(movesText(f.Moves))
	fmt.Fprintf(&b, "\nrecover will stop all members and create cluster %s again from the data on %s; it keeps the data of all hosts\n",
		f.Cluster, f.Copies[0].Host)
	return b.String()
}
