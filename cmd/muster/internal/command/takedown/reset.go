package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/question"
	"muster/provision"
)

func newResetCommand(a *app) *cobra.Command {
	var flags operationFlags
	var data bool
	cmd := &cobra.Command{
		Use:        "reset",
		SuggestFor: []string{"destroy", "uninstall", "delete"},
		Short:      "remove the cluster from its hosts; keep the data unless --data is given",
		Example:    "  muster reset -f lab.yaml --data",
		Long: `reset stops the members and removes the server, its unit and its certificates from
every host of the inventory. It asks for confirmation; -o wide lists the files.

The data of the members stays on the hosts, and apply can start the cluster from
it again. With --data, reset stops the members, saves a snapshot with all their writes,
and deletes the data, with the copies that operations have left. If it cannot save the
snapshot, it deletes nothing. A copy that no client has written to needs no snapshot.

reset refuses to take the quorum from a cluster that has members on other hosts.
Take single hosts out with muster remove.

With --data, reset deletes the scheduled snapshots of a copy, and those on the former
hosts of a cluster that continues elsewhere. Otherwise they stay: reset names them,
and the command that deletes them.
The CA and the certificates in the certificate directory are always kept.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.reset(cmd.Context(), flags, data) },
	}
	f := cmd.Flags()
	f.BoolVar(&data, "data", false, "also delete the data of the members")
	f.BoolVarP(&flags.yes, "yes", "y", false, "skip the confirmation")
	flags.addLose(f, nothingMore)
	flags.addOutage(f, nothingMore)
	flags.addRisks(f)
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

func (a *app) reset(ctx context.Context, flags operationFlags, data bool) error {
	if err := flags.check(); err != nil {
		return err
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	if err := flags.checkNames(cluster); err != nil {
		return err
	}
	hosts := hostNames(cluster)
	d := a.newDialog(hosts)
	stays := keptData{advice: a.advice}
	elsewhere, isCopy, saved := false, false, ""
	changes, err := provision.Reset(ctx, cluster, a.options(ctx, flags, d), provision.ResetOptions{
		Data:      data,
		Kept:      stays.add,
		Elsewhere: func() { elsewhere = true },
		Review: func(o provision.Outlook) (bool, error) {
			isCopy = o.Copy
			return d.askWithRisks(ctx, flags, cluster.Name, a.withFiles(question.Reset(cluster, o, data), o), flags.consent())
		},
		Saved: func(file string) { saved = file },
	})
	if err := d.end(err); err != nil {
		return err
	}
	result := stays.result(changes)
	if saved != "" {
		result["snapshot"] = saved
	}
	return a.print.Line(result, func(w io.Writer) {
		if changes == 0 {
			fmt.Fprintf(w, "cluster %s: nothing to remove\n%s", cluster.Name, stays.text())
			return
		}
		if elsewhere {
			fate := "their data stays until you pass --data"
			if data {
				fate = "their data is deleted"
			}
			fmt.Fprintf(w, "cleared %s; %s; cluster %s has members on other hosts, which were not changed\n%s", strings.Join(hosts, ", "), fate, cluster.Name, stays.text())
			return
		}
		kept := "its data stays on the hosts and its certificates stay in %s; to start it again, run muster apply"
		if data {
			kept = "its data is deleted, its certificates stay in %s"
		}
		if len(stays.all) > 0 {
			kept = "the data of its members is deleted, its certificates stay in %s"
		}
		fmt.Fprintf(w, "%s is removed from %s; "+kept+"\n%s",
			clusterOrCopy(cluster, isCopy), count(len(hosts), "host"), cluster.PKI.Dir, stays.text())
		if saved != "" {
			fmt.Fprintf(w, "to bring the cluster back, with all its writes:\n  muster %s\n", restoreCommand(saved, isCopy))
		}
	})
}

// withFiles adds the files of a removal to its form, for -o wide.
func (a *app) withFiles(form question.Form, o provision.Outlook) question.Form {
	if a.wide {
		form.Details = question.Files(o.Removal)
	}
	return form
}

// keptData collects the copies that stay after --data.
type keptData struct {
	advice paste.Completer
	all    []provision.KeptData
}

func (k *keptData) add(kept provision.KeptData) {
	kept.Delete = k.advice.Complete(kept.Delete)
	k.all = append(k.all, kept)
}

// result is the last line of the JSON output of reset and remove.
func (k *keptData) result(changes int) map[string]any {
	line := map[string]any{"time": time.Now(), "kind": "result", "changes": changes}
	if len(k.all) > 0 {
		line["kept"] = k.all
	}
	return line
}

func (k *keptData) text() string {
	var b strings.Builder
	for i, kept := range k.all {
		if i == 0 {
			b.WriteString("these copies of the data STAY; delete them before a host is given away:\n")
		}
		fmt.Fprintf(&b, "  %s: %s (%s)\n", kept.Host, kept.Path, kept.What)
		if kept.Delete != "" {
			fmt.Fprintf(&b, "    %s\n", kept.Delete)
		}
	}
	return b.String()
}
