package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/output"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

func newBackupListCommand(a *app) *cobra.Command {
	var source backups.Source
	cmd := &cobra.Command{
		Use:   "list [PLACE]",
		Short: "list the snapshots on this workstation and on the hosts, and the times in the continuous backup",
		Long: `list prints the snapshots that muster backup has saved beside the inventory, the times
for which the continuous backup has every state, the snapshots that apply, restore,
recover and other commands have saved before they changed the cluster, and the scheduled
snapshots on the hosts, as HOST:PATH. muster restore restores a snapshot by its path, and a
time with --at. The headings go to standard error, so that scripts read only rows.`,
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
	Scheduled  []provision.AutomaticSnapshot `json:"scheduled,omitempty"`
	// Unread says why scheduled snapshots may be missing.
	Unread string `json:"unread,omitempty"`
}

func (a *app) listBackups(ctx context.Context, source backups.Source) error {
	cluster, err := a.loadInventory(inventory.WithoutSSH())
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
	if list.Scheduled, err = provision.ScheduledSnapshots(ctx, cluster, a.options(ctx, operationFlags{}, nil)); err != nil {
		list.Unread = strings.ReplaceAll(err.Error(), "\n", "; ")
		fmt.Fprintln(a.err, "warning: scheduled snapshots may be missing from the list: "+list.Unread)
	}
	if a.output != outputText {
		return a.print.Line(list, nil)
	}
	tables := list.tables(cluster)
	if len(tables) == 0 && list.Unread == "" {
		return a.print.Line(list, output.Textf("there are no backups\n"))
	}
	for i, table := range tables {
		heading, rows, _ := strings.Cut(table, "\n")
		if i > 0 {
			fmt.Fprintln(a.err)
		}
		fmt.Fprintln(a.err, heading)
		if err := a.print.Line(list, output.Textf("%s", rows)); err != nil {
			return err
		}
	}
	return nil
}

// tables returns a table with a heading for each kind of backup that exists.
func (list backupList) tables(cluster *inventory.Cluster) (tables []string) {
	add := func(heading string, rows []string) {
		if len(rows) > 0 {
			var b strings.Builder
			out := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
			fmt.Fprintf(out, "%s\n%s\n", heading, strings.Join(rows, "\n"))
			_ = out.Flush()
			tables = append(tables, b.String())
		}
	}
	var saved, continuous, automatic, scheduled []string
	for _, s := range list.Snapshots {
		saved = append(saved, snapshotRow(provision.AutomaticSnapshot{Path: s.File, Time: s.Time, Size: s.Size, Revision: s.Revision, Keys: s.Keys}))
	}
	several := slices.ContainsFunc(list.Continuous, func(s archive.Span) bool { return s.Name() != list.Continuous[0].Name() })
	for _, s := range list.Continuous {
		continuous = append(continuous, spanRow(cluster, s, several))
	}
	for _, s := range list.Automatic {
		automatic = append(automatic, snapshotRow(s))
	}
	for _, s := range list.Scheduled {
		scheduled = append(scheduled, snapshotRow(s))
	}
	if len(saved) > 0 {
		add("TIME\tREVISION\tSIZE\tSNAPSHOT IN "+filepath.Dir(list.Snapshots[0].Path)+"/\tKEYS", saved)
	}
	add("FROM\tUNTIL\tKIND\tCLUSTER\tREVISION\tKEYS", continuous)
	add("TIME\tREVISION\tSIZE\tSAVED BEFORE A CHANGE\tKEYS", automatic)
	add("TIME\tREVISION\tSIZE\tSCHEDULED\tKEYS", scheduled)
	return tables
}

func snapshotRow(s provision.AutomaticSnapshot) string {
	revision, keys := "-", "-"
	if s.Revision > 0 {
		revision, keys = fmt.Sprint(s.Revision), count(s.Keys, "key")
	}
	return fmt.Sprintf("%s\trevision %s\t%s\t%s\t%s", zoned(s.Time), revision, humanize.IBytes(uint64(s.Size)), s.Path, keys)
}

func spanRow(cluster *inventory.Cluster, s archive.Span, withHistory bool) string {
	revision, keys := "-", "-"
	if s.Keys != nil {
		revision, keys = fmt.Sprint(s.Revision), count(int(*s.Keys), "key")
	}
	row := fmt.Sprintf("%s\tuntil %s\tcontinuous\tcluster %s\trevision %s\t%s", zoned(s.From), roundedUp(s.To), s.Cluster, revision, keys)
	if withHistory {
		row += "\t" + backups.HistoryTitle(cluster, s)
	}
	switch {
	case s.Broken:
		row += "\tthen a gap"
	case !s.Replaced.IsZero():
		row += "\treplaced by a restore"
	}
	return row
}
