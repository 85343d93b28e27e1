package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/base/keyname"
	"muster/provision/inventory"
	"muster/provision/snapshot/partial"
)

func newBackupHistoryCommand(a *app) *cobra.Command {
	var source backups.Source
	var etcdPrefix string
	cmd := &cobra.Command{
		Use:   "history KEY [LOCATION]",
		Short: "show when a key was created, changed and deleted",
		Long: `history lists the changes of one key in the continuous backup, without their values.
If the key was deleted, it prints the command that restores the state before, also of
the objects that were deleted with it, as with a namespace or a CustomResourceDefinition.
If the key was edited, it prints the command that takes the last edit back.
An object of Kubernetes is "deleting" while it has a deletionTimestamp.

It searches backwards from the newest snapshot, until it has found the last deletion or
edit. With --since it goes back to the last snapshot before that time.`,
		Example: "  muster backup history /registry/namespaces/bank --since \"1d ago\"",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || args[0] == "" {
				return usage.Error(errors.New("history needs a key"), "pass one, such as /registry/namespaces/bank; muster backup ./history saves a snapshot in that directory")
			}
			if len(args) > 1 {
				source.File = args[1]
			}
			return a.keyChanges(cmd.Context(), source, args[0], etcdPrefix)
		},
	}
	f := cmd.Flags()
	f.StringVar(&source.At, "since", "", `go back to this time, such as "1d ago" (default the last deletion or edit)`)
	f.StringVar(&source.History, "history", "", historyUsage)
	f.StringVar(&source.Identity, "identity", "", identityUsage)
	f.StringVar(&etcdPrefix, "etcd-prefix", "", etcdPrefixUsage)
	return cmd
}

func (a *app) keyChanges(ctx context.Context, source backups.Source, key, etcdPrefix string) error {
	cluster, err := a.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	progress := only(a.err, func(e provision.Event) bool { return e.Kind == provision.EventProgress })
	changes, err := source.KeyChanges(ctx, cluster, a.options(ctx, operationFlags{}, progress), key, etcdPrefix)
	if err != nil {
		return a.explain(err)
	}
	return a.print.Line(changes, func(w io.Writer) {
		for _, span := range changes.Spans {
			printChanges(w, span)
		}
		if changes.Earlier && source.At == "" {
			fmt.Fprintln(w, "note: the backup goes further back; --since shows earlier changes")
		}
		if changes.DeletedWith != "" {
			fmt.Fprintf(w, "note: the key was deleted with %s; the command restores that with all its objects\n", keyname.Printable(changes.DeletedWith))
		}
		if changes.Inferred {
			fmt.Fprintln(w, "note: the values are encrypted, so the start of a deletion is inferred from the order of the changes, once the key is gone")
		}
		if changes.BeforeDeletion != nil {
			selection := changes.Restore.Flags()
			if strings.HasSuffix(key, "/namespaces/kube-system") { // Kubernetes refuses to delete it, so all of Kubernetes was deleted
				selection = nil
			}
			args := a.restoreArgs(source, changes, *changes.BeforeDeletion, selection)
			fmt.Fprintf(w, "\nto restore the state before the last deletion:\n  %s\n", a.commandLine(cluster, args))
		}
		if changes.BeforeDeletion == nil && changes.BeforeEdit == nil && len(changes.Spans) > 0 && a.brief(a.out) {
			fmt.Fprintf(w, "\nthe backup ends at %s; if the key was changed just now, run this again\n",
				roundedUp(changes.Spans[len(changes.Spans)-1].To))
		}
		if changes.BeforeEdit != nil {
			flags := append(partial.Selection{Keys: []string{key}, EtcdPrefix: etcdPrefix}.Flags(), "--overwrite")
			what := "edit"
			if changes.Inferred {
				what = "write, which may be that of a controller"
			}
			fmt.Fprintf(w, "\nto take back the last %s (the backup has nothing after %s):\n  %s\n", what, roundedUp(changes.Spans[len(changes.Spans)-1].To),
				a.commandLine(cluster, a.restoreArgs(source, changes, *changes.BeforeEdit, flags)))
		}
	})
}

func printChanges(w io.Writer, span archive.KeyChanges) {
	fmt.Fprintf(w, "history %s, from %s until %s:\n", archive.ShortID(span.History), zoned(span.From), roundedUp(span.To))
	if len(span.Changes) == 0 {
		fmt.Fprintln(w, "  the key does not exist")
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, c := range span.Changes {
		size := "\t" + count(c.Size, "byte")
		if c.Kind == archive.Deleted {
			size = ""
		}
		fmt.Fprintf(table, "  %s\t%s\trevision %d%s\n", c.Time.Add(time.Millisecond-1).Local().Format(timeFormat+".000Z07:00"), c.Kind, c.Revision, size)
	}
	_ = table.Flush()
	if span.Stopped != "" {
		fmt.Fprintf(w, "warning: the list stops at %s, because %s\n", roundedUp(span.To), span.Stopped)
	}
}

// restoreArgs returns the arguments of muster that restore a selection from a state of the backup.
func (a *app) restoreArgs(source backups.Source, h *backups.KeyChanges, at backups.Moment, selection []string) []string {
	args := []string{"restore"}
	if source.File != "" {
		args = append(args, source.File)
	}
	args = append(args, "--at", at.Time.Local().Format(time.RFC3339Nano))
	args = append(args, selection...)
	if source.History != "" || slices.ContainsFunc(h.Spans, func(s archive.KeyChanges) bool { return s.History != at.History }) {
		args = append(args, "--history", at.History)
	}
	if source.Identity != "" {
		args = append(args, "--identity", a.pipes.reusable(source.Identity))
	}
	return args
}
