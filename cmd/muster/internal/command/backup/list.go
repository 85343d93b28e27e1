package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// listOptions has the flags of muster backup list, and what it works with.
type listOptions struct {
	fleet *fleet.Runner

	source backups.Source
}

func newListCommand(factory *cli.Factory) *cobra.Command {
	o := &listOptions{fleet: factory.Fleet}
	cmd := &cobra.Command{
		Use:     "list [LOCATION]",
		Short:   "list the local snapshots, those on the hosts, and the times in the continuous backup",
		Example: "  muster backup list",
		Long: `list prints the snapshots on this workstation and on the hosts, and the recovery
window of the continuous backup. Pass a path or HOST:PATH to muster restore, or
a time to its flag --at.

A terminal shows the newest snapshots, and -o wide shows all. Table headings go
to standard error. The exit code is 1 if a location other than a host is
unreadable.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	return cmd
}

func (o *listOptions) run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		o.source.File = args[0]
	}
	return o.fleet.Run(ctx, fleet.Routine{
		Options: []inventory.Option{inventory.WithoutSSH()}, ForOne: o.source.File,
		Run: o.runOne,
	})
}

// backupList is the JSON output of backup list.
type backupList struct {
	Snapshots  []snapshot.Manifest           `json:"snapshots"`
	Continuous []archive.Span                `json:"continuous"`
	Automatic  []provision.AutomaticSnapshot `json:"automatic"`
	Scheduled  []provision.AutomaticSnapshot `json:"scheduled,omitempty"`
	// Stored are the snapshots in the backup location.
	Stored []provision.AutomaticSnapshot `json:"stored,omitempty"`
	// Unread says which places cannot be read, and why.
	Unread string `json:"unread,omitempty"`
}

func (o *listOptions) runOne(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
	place, err := o.source.Place(cluster)
	if err != nil && o.source.File != "" {
		return err
	}
	all := provision.ListBackups(ctx, cluster, worker.Runner.Options(ctx, operation.Flags{}, nil), place)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	list := backupList{
		Snapshots: append([]snapshot.Manifest{}, all.Saved...), Continuous: append([]archive.Span{}, all.Spans...),
		Automatic: provision.Briefly(all.Automatic), Scheduled: provision.Briefly(all.Scheduled), Stored: provision.Briefly(all.Stored),
	}
	var unread []string
	var failure error
	for _, u := range all.Unread {
		unread = append(unread, backups.UnreadText(u))
		if failure == nil && !slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.Name == u.Place }) {
			failure = fmt.Errorf("the list lacks the backups in %s: %w", u.Place, u.Err)
		} else {
			fmt.Fprintln(worker.IO.Err, "warning: "+backups.UnreadText(u))
		}
	}
	list.Unread = strings.Join(unread, "; ")
	if r := all.Remains; r != nil {
		fmt.Fprintf(worker.IO.Err, "warning: timeline %s in %s, last written on %s, has no snapshot, so it cannot be restored\n",
			r.Name(), place.URL, view.Zoned(r.To))
	} else if place.URL != "" && len(all.Spans) == 0 && failure == nil { // a mistyped or unmounted directory is empty, too
		fmt.Fprintf(worker.IO.Err, "warning: no backup was found in %s; check its name, and that it is mounted if it is a directory\n", place.URL)
	}
	return cmp.Or(printBackups(worker.IO, cluster, list), failure)
}

func printBackups(streams *terminal.Streams, cluster *inventory.Cluster, list backupList) error {
	if streams.Format != output.Plain {
		return streams.Print.Line(list, nil)
	}
	tables := list.tables(cluster, streams.Wide)
	if len(tables) == 0 && list.Unread == "" {
		return streams.Print.Line(list, output.Textf("there are no backups\n"))
	}
	if streams.Brief(streams.Out) {
		return streams.Print.Line(list, func(w io.Writer) { list.printBrief(w, cluster) })
	}
	for i, table := range tables {
		heading, rows, _ := strings.Cut(table, "\n")
		if i > 0 {
			fmt.Fprintln(streams.Err)
		}
		fmt.Fprintln(streams.Err, heading)
		if err := streams.Print.Line(list, output.Textf("%s", rows)); err != nil {
			return err
		}
	}
	return nil
}

// newestShown is how many snapshots of each kind a terminal gets.
const newestShown = 3

// printBrief gives each backup two lines, because a path fills most of one.
func (list backupList) printBrief(w io.Writer, cluster *inventory.Cluster) {
	several := list.hasSeveralHistories()
	for i, s := range list.Continuous {
		switch isFirst := i == 0 || s.Periodic != list.Continuous[i-1].Periodic; {
		case isFirst && s.Periodic:
			fmt.Fprintln(w, "snapshots in the backup location, for muster restore --at TIME:")
		case isFirst:
			fmt.Fprintln(w, "continuous backup, for muster restore --at TIME:")
		}
		period, rest, _ := strings.Cut(spanRow(cluster, s, several), "\t"+spanKind(s)+"\t")
		if s.Periodic {
			rest = spanKind(s) + "\t" + rest
		}
		fmt.Fprintf(w, "  %s\n    %s\n", strings.ReplaceAll(period, "\t", " "), strings.ReplaceAll(rest, "\t", ", "))
	}
	section := func(heading string, all []provision.AutomaticSnapshot) {
		if len(all) == 0 {
			return
		}
		fmt.Fprintln(w, heading)
		all = slices.SortedStableFunc(slices.Values(all), func(a, b provision.AutomaticSnapshot) int { return b.Time.Compare(a.Time) })
		for _, s := range all[:min(len(all), newestShown)] {
			about := view.Zoned(s.Time) + ", " + humanize.IBytes(uint64(s.Size))
			if s.Revision > 0 {
				about += fmt.Sprintf(", revision %d, %s", s.Revision, textfmt.Count(s.Keys, "key"))
			}
			fmt.Fprintf(w, "  %s\n    %s\n", about, s.Path)
		}
		if len(all) > newestShown {
			fmt.Fprintf(w, "  -o wide lists %d more\n", len(all)-newestShown)
		}
	}
	section("saved by muster backup:", provision.Briefly(list.Snapshots))
	section("saved before a change:", list.Automatic)
	section("scheduled, on the hosts:", list.Scheduled)
}

func (list backupList) hasSeveralHistories() bool {
	return slices.ContainsFunc(list.Continuous, func(s archive.Span) bool { return s.Name() != list.Continuous[0].Name() })
}

// tables returns a table with a heading for each kind of backup that exists.
func (list backupList) tables(cluster *inventory.Cluster, wide bool) (tables []string) {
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
		saved = append(saved, snapshotRow(provision.AutomaticSnapshot{
			Path: s.File, Time: s.Time, Size: s.Size, Revision: s.Revision, Keys: s.Keys,
		}))
	}
	several := list.hasSeveralHistories()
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
	if wide {
		var stored []string
		for _, s := range list.Stored {
			stored = append(stored, snapshotRow(s))
		}
		add("TIME\tREVISION\tSIZE\tIN THE BACKUP LOCATION\tKEYS", stored)
	}
	add("TIME\tREVISION\tSIZE\tSAVED BEFORE A CHANGE\tKEYS", automatic)
	add("TIME\tREVISION\tSIZE\tSCHEDULED\tKEYS", scheduled)
	return tables
}

func snapshotRow(s provision.AutomaticSnapshot) string {
	revision, keys := "-", "-"
	if s.Revision > 0 {
		revision = fmt.Sprint(s.Revision)
	}
	if s.Revision > 0 && (s.Keys > 0 || !strings.Contains(s.Path, "/snapshot-")) { // the name of an object does not tell them
		keys = textfmt.Count(s.Keys, "key")
	}
	return fmt.Sprintf("%s\trevision %s\t%s\t%s\t%s", view.Zoned(s.Time), revision, humanize.IBytes(uint64(s.Size)), s.Path, keys)
}

func spanKind(s archive.Span) string {
	if s.Periodic {
		return textfmt.Count(s.Snapshots, "snapshot")
	}
	return "continuous"
}

func spanRow(cluster *inventory.Cluster, s archive.Span, withHistory bool) string {
	revision, keys := "-", "-"
	if s.Keys != nil {
		revision, keys = fmt.Sprint(s.Revision), textfmt.Count(int(*s.Keys), "key")
	}
	row := fmt.Sprintf("%s\tuntil %s\t%s\tcluster %s\trevision %s\t%s", view.Zoned(s.From), view.RoundedUp(s.To), spanKind(s), s.Cluster,
		revision, keys)
	if withHistory {
		row += "\t" + backups.HistoryTitle(cluster, s)
	}
	switch {
	case s.Broken && !s.Periodic:
		row += "\tthen a gap"
	case !s.Replaced.IsZero():
		row += "\treplaced by a restore"
	}
	return row
}
