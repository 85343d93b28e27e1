package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/snapshot"
)

func newBackupListCommand(a *app) *cobra.Command {
	var source restoreSource
	cmd := &cobra.Command{
		Use:   "list [PLACE]",
		Short: "list the snapshots on this workstation, and the times in the continuous backup",
		Long: `list prints the snapshots that muster backup has saved beside the inventory, and the
times for which the continuous backup has every state. muster restore --at restores one
of them.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.file = args[0]
			}
			return a.listBackups(cmd.Context(), source)
		},
	}
	return cmd
}

// backupList is the JSON output of backup list.
type backupList struct {
	Snapshots  []snapshot.Manifest `json:"snapshots"`
	Continuous []archive.Span      `json:"continuous"`
}

func (a *app) listBackups(ctx context.Context, source restoreSource) error {
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	list := backupList{Snapshots: []snapshot.Manifest{}, Continuous: []archive.Span{}}
	if saved, err := snapshot.List(backupDir(cluster), cluster.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if len(saved) > 0 {
		list.Snapshots = saved
	}
	if place, err := source.place(cluster); err == nil {
		if list.Continuous, err = provision.ListArchive(ctx, cluster, a.options(ctx, operationFlags{}, nil), place); err != nil {
			return err
		}
	}
	if a.wantsJSON() {
		return json.NewEncoder(a.out).Encode(list)
	}
	if len(list.Snapshots)+len(list.Continuous) == 0 {
		fmt.Fprintln(a.out, "there are no backups")
		return nil
	}
	out := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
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
	return out.Flush()
}
