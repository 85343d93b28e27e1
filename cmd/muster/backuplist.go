package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/snapshot"
)

func newBackupListCommand(a *app) *cobra.Command {
	var source backups.Source
	cmd := &cobra.Command{
		Use:   "list [PLACE]",
		Short: "list the snapshots on this workstation, and the times in the continuous backup",
		Long: `list prints the snapshots that muster backup has saved beside the inventory, the times
for which the continuous backup has every state, and the snapshots that apply, restore,
recover and other commands have saved before they changed the cluster. muster restore
restores a snapshot by its path, and a time with --at.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.File = args[0]
			}
			return a.listBackups(cmd.Context(), source)
		},
	}
	return cmd
}

// backupList is the JSON output of backup list.
type backupList struct {
	Snapshots  []snapshot.Manifest           `json:"snapshots"`
	Continuous []archive.Span                `json:"continuous"`
	Automatic  []provision.AutomaticSnapshot `json:"automatic"`
}

func (a *app) listBackups(ctx context.Context, source backups.Source) error {
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	list := backupList{Snapshots: []snapshot.Manifest{}, Continuous: []archive.Span{}}
	if saved, err := snapshot.List(provision.BackupDir(cluster), cluster.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if len(saved) > 0 {
		list.Snapshots = saved
	}
	if list.Automatic, err = provision.AutomaticSnapshots(cluster); err != nil {
		return err
	}
	if place, err := source.Place(cluster); err == nil {
		if list.Continuous, err = provision.ListArchive(ctx, cluster, a.options(ctx, operationFlags{}, nil), place); err != nil {
			return err
		}
	}
	return a.print.Line(list, list.print)
}

func (list backupList) print(w io.Writer) {
	if len(list.Snapshots)+len(list.Continuous)+len(list.Automatic) == 0 {
		fmt.Fprintln(w, "there are no backups")
		return
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, s := range list.Snapshots {
		fmt.Fprintf(out, "%s\trevision %d\t%s\t%s\n", s.Time.Local().Format(timeFormat), s.Revision, humanize.IBytes(uint64(s.Size)), s.File) //nolint:gosec // not negative
	}
	several := slices.ContainsFunc(list.Continuous, func(s archive.Span) bool { return s.Name() != list.Continuous[0].Name() })
	for _, s := range list.Continuous {
		until := s.To.Add(time.Second - 1) // rounded up, so that the state at this time has the last write
		fmt.Fprintf(out, "%s\tuntil %s\tcontinuous\tcluster %s", s.From.Local().Format(timeFormat), until.Local().Format(timeFormat), s.Cluster)
		if several {
			fmt.Fprintf(out, "\thistory %s", s.Name())
		}
		switch {
		case s.Broken:
			fmt.Fprint(out, "\tthen a gap")
		case !s.Replaced.IsZero():
			fmt.Fprint(out, "\treplaced by a restore")
		}
		fmt.Fprintln(out)
	}
	_ = out.Flush() // the long paths below must not widen these columns
	for _, s := range list.Automatic {
		revision := "-"
		if s.Revision > 0 {
			revision = fmt.Sprint(s.Revision)
		}
		fmt.Fprintf(out, "%s\trevision %s\t%s\t%s\n", s.Time.Local().Format(timeFormat), revision, humanize.IBytes(uint64(s.Size)), s.Path) //nolint:gosec // not negative
	}
	_ = out.Flush()
}
