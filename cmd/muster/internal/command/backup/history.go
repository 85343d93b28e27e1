package backup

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
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/base/keyname"
	"muster/provision/inventory"
	"muster/provision/maintenance/keyhistory"
	"muster/provision/snapshot/partial"
)

// historyOptions has the flags of muster backup history, and what it works with.
type historyOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	source     backups.Source
	etcdPrefix string
}

func newHistoryCommand(factory *cli.Factory) *cobra.Command {
	o := &historyOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:   "history KEY [LOCATION]",
		Short: "show when a key was created, changed and deleted",
		Long: `history lists the changes of one key in the continuous backup, without their
values. It prints the command that reverts the last deletion or edit.

That command also restores the objects that were deleted with a namespace or a
CustomResourceDefinition. An object is "deleting" while it has a
deletionTimestamp. The search ends at the last deletion or edit, or at the last
snapshot before --since.`,
		Example: "  muster backup history /registry/namespaces/bank --since \"1d ago\"",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || args[0] == "" {
				return usage.Error(errors.New("history needs a key"),
					"pass one, such as /registry/namespaces/bank; muster backup ./history saves a snapshot in that directory")
			}
			if len(args) > 1 {
				o.source.File = args[1]
			}
			return o.run(cmd.Context(), args[0])
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.source.At, "since", "", `go back to this time, such as "1d ago" (default the last deletion or edit)`)
	f.StringVar(&o.source.History, "history", "", cli.HistoryUsage)
	f.StringVar(&o.source.Identity, "identity", "", cli.IdentityUsage)
	f.StringVar(&o.etcdPrefix, "etcd-prefix", "", cli.EtcdPrefixUsage)
	return cmd
}

func (o *historyOptions) run(ctx context.Context, key string) error {
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	progress := progress.Only(o.io.Err, func(e provision.Event) bool { return e.Kind == provision.EventProgress })
	changes, err := o.source.KeyChanges(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, progress), key, o.etcdPrefix)
	if err != nil {
		return o.errors.Explain(err)
	}
	return o.io.Print.Line(changes, func(w io.Writer) {
		for _, span := range changes.Spans {
			printChanges(w, span)
		}
		if changes.Earlier && o.source.At == "" {
			fmt.Fprintln(w, "note: the backup goes further back; --since shows earlier changes")
		}
		if changes.DeletedWith != "" {
			fmt.Fprintf(w, "note: the key was deleted with %s; the command restores that with all its objects\n",
				keyname.Printable(changes.DeletedWith))
		}
		if changes.Inferred {
			fmt.Fprintln(w, "note: the values are encrypted, so the start of a deletion is inferred from the order of the changes, "+
				"once the key is gone")
		}
		if changes.BeforeDeletion != nil {
			selection := changes.Restore.Flags()
			if strings.HasSuffix(key, "/namespaces/kube-system") { // Kubernetes refuses to delete it, so all of Kubernetes was deleted
				selection = nil
			}
			args := o.restoreArgs(changes, *changes.BeforeDeletion, selection)
			fmt.Fprintf(w, "\nto restore the state before the last deletion:\n  %s\n", commandLine(o.inventory, o.runner.Credentials, cluster, args))
		}
		if changes.BeforeDeletion == nil && changes.BeforeEdit == nil && len(changes.Spans) > 0 && o.io.Brief(o.io.Out) {
			fmt.Fprintf(w, "\nthe backup ends at %s; if the key was changed just now, run this again\n",
				view.RoundedUp(changes.Spans[len(changes.Spans)-1].To))
		}
		if changes.BeforeEdit != nil {
			flags := append(partial.Selection{Keys: []string{key}, EtcdPrefix: o.etcdPrefix}.Flags(), "--overwrite")
			what := "edit"
			if changes.Inferred {
				what = "write, which may be that of a controller"
			}
			fmt.Fprintf(w, "\nto take back the last %s (the backup has nothing after %s):\n  %s\n", what,
				view.RoundedUp(changes.Spans[len(changes.Spans)-1].To),
				commandLine(o.inventory, o.runner.Credentials, cluster, o.restoreArgs(changes, *changes.BeforeEdit, flags)))
		}
	})
}

func printChanges(w io.Writer, span archive.KeyChanges) {
	fmt.Fprintf(w, "timeline %s, from %s until %s:\n", archive.ShortID(span.History), view.Zoned(span.From), view.RoundedUp(span.To))
	if len(span.Changes) == 0 {
		fmt.Fprintln(w, "  the key does not exist")
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, c := range span.Changes {
		size := "\t" + textfmt.Count(c.Size, "byte")
		if c.Kind == archive.Deleted {
			size = ""
		}
		fmt.Fprintf(table, "  %s\t%s\trevision %d%s\n", c.Time.Add(time.Millisecond-1).Local().Format(backups.TimeFormat+".000Z07:00"), c.Kind,
			c.Revision, size)
	}
	_ = table.Flush()
	if span.Stopped != "" {
		fmt.Fprintf(w, "warning: the list stops at %s, because %s\n", view.RoundedUp(span.To), span.Stopped)
	}
}

// restoreArgs returns the arguments of muster that restore a selection from a state of the backup.
func (o *historyOptions) restoreArgs(h *keyhistory.KeyChanges, at keyhistory.Moment, selection []string) []string {
	args := []string{"restore"}
	if o.source.File != "" {
		args = append(args, o.source.File)
	}
	args = append(args, "--at", at.Time.Local().Format(time.RFC3339Nano))
	args = append(args, selection...)
	if o.source.History != "" || slices.ContainsFunc(h.Spans, func(s archive.KeyChanges) bool { return s.History != at.History }) {
		args = append(args, "--history", at.History)
	}
	if o.source.Identity != "" {
		args = append(args, "--identity", o.runner.Credentials.Pipes.Reusable(o.source.Identity))
	}
	return args
}
