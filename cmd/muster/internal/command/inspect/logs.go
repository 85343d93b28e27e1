package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// logsOptions has the flags of muster logs, and what it works with.
type logsOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	since string
	logs  provision.LogOptions
}

// NewLogsCommand returns the command muster logs.
func NewLogsCommand(factory *cli.Factory) *cobra.Command {
	o := &logsOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "logs [HOST...]",
		Short:   "print the server logs of all hosts, sorted by time",
		Example: "  muster logs controller-1 --since 1h",
		Long: `logs prints the journal of the server on every host, or on the named hosts. The
entries are sorted by the clocks of the hosts.

With -o json, the messages are printed as the server wrote them.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("lines") && o.since != "" {
				o.logs.Lines = -1
			}
			return o.run(cmd.Context(), args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.since, "since", "",
		`print entries since this long ago, for example 90s, 1h or 2d, or since a time, for example "2026-01-31 15:04"`)
	f.BoolVarP(&o.logs.Follow, "follow", "F", false, "print new entries until interrupted")
	f.IntVarP(&o.logs.Lines, "lines", "n", 50, "maximum number of entries per host; -1 prints all, which is the default with --since")
	return cmd
}

func (o *logsOptions) run(ctx context.Context, hosts []string) error {
	var err error
	if o.logs.Since, err = parseSince(o.since, time.Now()); err != nil {
		return usage.Error(err, "use a duration such as 1h or 2d, or a time such as \"2026-01-31 15:04\"")
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	hosts = hostname.OfEach(hosts, cluster)
	if cluster, err = provision.Select(cluster, hosts); err != nil {
		return usage.Error(err, inventories.ListHosts)
	}
	width := 0
	for _, name := range inventories.HostNames(cluster) {
		width = max(width, len(name))
	}
	entries := 0
	err = provision.Logs(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, progress.Plain(o.io.Err)), o.logs,
		func(e provision.LogEntry) error {
			entries++
			return o.io.Print.Line(e, func(w io.Writer) { printEntry(w, e, width) })
		})
	if o.logs.Follow && errors.Is(ctx.Err(), context.Canceled) {
		return nil // --follow ends with an interrupt
	}
	if err == nil && entries == 0 {
		return o.runner.NotInstalled(ctx, cluster)
	}
	return err
}

func printEntry(w io.Writer, e provision.LogEntry, width int) {
	fmt.Fprintf(w, "%-*s  %s  %s\n", width, e.Host, e.Time.Format("2006-01-02 15:04:05.000"), textfmt.ReadableLine(e.Message))
}

// parseSince parses a duration before now, or a time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago := inventory.Lifetime(0); ago.UnmarshalText([]byte(text)) == nil {
		return now.Add(-ago.Duration()), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05", "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid --since %q", text)
}
