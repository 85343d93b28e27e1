package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision/base/keyname"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// diffOptions has the flags of muster backup diff, and what it works with.
type diffOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	source     backups.Source
	keys       bool
	etcdPrefix string
}

func newDiffCommand(factory *cli.Factory) *cobra.Command {
	o := &diffOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "diff FROM TO",
		Short:   "show which keys differ between two backups",
		Example: "  muster backup diff monday.db tuesday.db",
		Long: `diff compares two backups and counts the added, changed and deleted keys by
resource and namespace. FROM and TO are snapshots, or times in the continuous
backup such as 2026-12-18T14:05.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd.Context(), args[0], args[1])
		},
	}
	cmd.Flags().BoolVar(&o.keys, "keys", false, "print every key")
	cmd.Flags().StringVar(&o.source.History, "history", "", cli.HistoryUsage)
	cmd.Flags().StringVar(&o.source.Identity, "identity", "", cli.IdentityUsage)
	cmd.Flags().StringVar(&o.etcdPrefix, "etcd-prefix", "", cli.EtcdPrefixUsage)
	return cmd
}

func (o *diffOptions) run(ctx context.Context, from, to string) error {
	var files [2]string
	for i, name := range []string{from, to} {
		backup, err := o.backupNamed(ctx, name, o.source)
		if err != nil {
			return err
		}
		defer backup.Close()
		if _, err := snapshot.CheckReadable(ctx, backup.File); err != nil {
			return err
		}
		files[i] = backup.File
	}
	all, err := backups.Diff(files[0], files[1])
	if err != nil {
		return err
	}
	layout, err := snapshot.Layout(ctx, o.etcdPrefix, files[:]...)
	if err != nil {
		return err
	}
	return o.io.Print.Line(map[string]any{"differences": all}, func(w io.Writer) {
		switch {
		case len(all) == 0:
			fmt.Fprintln(w, "both have the same keys and values")
		case o.keys:
			for _, d := range all {
				fmt.Fprintf(w, "%-8s %s\n", d.Change, keyname.Printable(d.Key))
			}
		default:
			printGroups(w, backups.CountByGroup(layout, all))
		}
	})
}

// backupNamed returns the snapshot that an argument of diff means.
func (o *diffOptions) backupNamed(ctx context.Context, name string, source backups.Source) (backups.Opened, error) {
	if info, err := os.Stat(name); err == nil && !info.IsDir() {
		return o.runner.OpenBackup(ctx, nil, operation.Flags{}, backups.Source{File: name, Identity: source.Identity})
	}
	if _, err := backups.ParseTime(name); errors.Is(err, backups.ErrNoTime) {
		return backups.Opened{}, usage.Error(fmt.Errorf("%s is neither a file nor a time", name),
			"pass snapshots, or times such as 2026-12-18T14:05")
	}
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return backups.Opened{}, err
	}
	source.At = name
	return o.runner.OpenBackup(ctx, cluster, operation.Flags{}, source)
}

func printGroups(w io.Writer, counts map[string]map[string]int) {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		n := counts[group]
		fmt.Fprintf(out, "%s\t%d added\t%d changed\t%d deleted\n", group, n["added"], n["changed"], n["deleted"])
	}
	_ = out.Flush()
}
