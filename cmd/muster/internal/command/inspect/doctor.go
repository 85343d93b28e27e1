package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/onhost/probe"
)

// errFindings makes doctor exit with 1, after the problems were printed.
var errFindings = errortext.Answered(errors.New("doctor found"))

// doctorOptions has the flags of muster doctor, and what it works with.
type doctorOptions struct {
	fleet *fleet.Runner

	flags operation.Flags
}

// NewDoctorCommand returns the command muster doctor.
func NewDoctorCommand(factory *cli.Factory) *cobra.Command {
	o := &doctorOptions{fleet: factory.Fleet}
	cmd := &cobra.Command{
		Use:     "doctor",
		Short:   "find problems with the hosts, their network and the cluster",
		Example: "  muster doctor",
		Long: `doctor checks the hosts, their network and the cluster, before or after the
installation. It changes nothing, apart from a temporary copy of musterctl for
its measurements.

In addition to the checks of muster status, it reports:

  - blocked ports, round-trip times, unsuitable timeouts and MTU problems
  - fsync latency, hanging or almost full disks, and clock skew
  - the slow periods, elections and restarts of the last day
  - certificates that expire, belong to another CA, or that nothing renews
  - a configuration with which kubeadm would start its own etcd
  - members of other clusters, incomplete installations, and leftover data

The exit code is 1 for a problem, or a warning about the current state.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().StringVar(&o.flags.BinaryDir, "binary-dir", "", "measure with musterctl-linux-ARCH from this directory")
	cmd.Flags().StringVar(&o.flags.EtcdPrefix, "etcd-prefix", "", cli.EtcdPrefixUsage)
	return cmd
}

func (o *doctorOptions) run(ctx context.Context) error {
	return o.fleet.Run(ctx, fleet.Routine{Flags: o.flags, Run: o.runOne})
}

func (o *doctorOptions) runOne(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
	checkup, err := provision.Doctor(ctx, cluster, worker.Runner.Options(ctx, o.flags, progress.Plain(worker.IO.Err)))
	if err != nil {
		return err
	}
	view.CompleteFindings(worker.IO.Advice, checkup.Findings)
	view.CompleteFindings(worker.IO.Advice, checkup.Warnings)
	for i, aside := range checkup.Aside {
		checkup.Aside[i].Delete = worker.IO.Advice.Complete(aside.Delete)
	}
	if err := worker.IO.Print.Document(checkup, func(w io.Writer) {
		if worker.IO.Brief(worker.IO.Out) {
			printBriefCheckup(w, cluster.Name, checkup)
		} else {
			printCheckup(w, checkup)
		}
	}); err != nil {
		return err
	}
	if len(checkup.Findings) > 0 {
		counts := strings.TrimPrefix(countCauses(checkup, ""), "no problems, ") // an error does not begin with good news
		return worker.Errors.WithFirstFix(fmt.Errorf("%w %s", errFindings, counts), checkup.Findings)
	}
	return nil
}

// printBriefCheckup is for a terminal.
func printBriefCheckup(w io.Writer, cluster string, c *provision.Checkup) {
	fmt.Fprintf(w, "%s: %s\n\n", cluster, countCauses(c, " found"))
	view.PrintFindings(w, checkupFinding, slices.Concat(c.Findings, c.Warnings))
	printAside(w, c.Aside)
	fmt.Fprintln(w, "-o wide shows the hosts, the measurements and the events of the last day")
}

// countCauses counts as PrintFindings prints: a cause that several hosts have is one.
func countCauses(c *provision.Checkup, verb string) string {
	counted := map[bool]int{}
	for _, same := range view.SameCauses(slices.Concat(c.Findings, c.Warnings)) {
		counted[same[0].Warning]++
	}
	text := "no problems" + verb
	if counted[false] > 0 {
		text = textfmt.Count(counted[false], "problem") + verb
	}
	if counted[true] > 0 {
		text += ", " + textfmt.Count(counted[true], "warning")
	}
	return text
}

const checkupFinding = "%s\n  fix: %s\n\n" // a table would wrap the commands

func printCheckup(w io.Writer, c *provision.Checkup) {
	hosts := textfmt.NewTable("HOST", "MACHINE", "SYSTEMD", "CLOCK", "FREE", "FSYNC", "FSYNC P99")
	for _, h := range c.Hosts {
		if !h.Reached {
			hosts.AppendRow(table.Row{h.Name, "-", "-", "-", "-", "-", "-"})
			continue
		}
		free := humanize.IBytes(uint64(max(0, h.Free)))
		if h.FreeUnknown {
			free = "-"
		}
		offset := h.ClockOffset.Round(time.Millisecond)
		hosts.AppendRow(table.Row{h.Name, h.Machine, h.Systemd, offset, free, short(h.Sync.Median), short(h.Sync.P99)})
	}
	textfmt.PrintTable(w, hosts)
	printWays(w, c.Hosts)
	var slowest provision.PairCheck
	reached := 0
	for _, p := range c.Pairs {
		if isOpen := p.Trip.Data == probe.Delivered || p.Trip.LostPercent > 0; isOpen && p.From != p.To {
			reached++
			if p.Trip.Median >= slowest.Trip.Median {
				slowest = p
			}
		}
	}
	if reached > 0 {
		fmt.Fprintf(w, "\n%d of %d member ports reachable from other hosts; slowest round trip %s, %s -> %s\n", reached, len(c.Pairs),
			short(slowest.Trip.Median), slowest.From, slowest.To)
	}
	t := c.Timeouts
	proposal := fmt.Sprintf("proposed %d and %d", t.ProposedHeartbeat, t.ProposedElection)
	if t.Sync == 0 || t.RoundTrip == 0 && len(c.Hosts) > 1 {
		proposal = "it is unknown whether they fit"
	}
	fmt.Fprintf(w, "\ntimeouts: heartbeat %d ms, election %d ms; %s\n\n", t.Heartbeat, t.Election, proposal)
	printEvents(w, c.Events)
	printAside(w, c.Aside)
	view.PrintFindings(w, checkupFinding, slices.Concat(c.Warnings, c.Findings))
	if len(c.Findings) == 0 {
		fmt.Fprintln(w, countCauses(c, " found"))
	}
}

// printWays prints one line for the hosts that are reached in the same way.
func printWays(w io.Writer, hosts []provision.HostCheck) {
	gap := "\n"
	for _, same := range textfmt.Groups(hosts, func(h provision.HostCheck) string { return h.SSH }) {
		if way := same[0].SSH; way != "" {
			fmt.Fprintf(w, "%sSSH to %s: %s\n", gap, textfmt.Joined(same, func(h provision.HostCheck) string { return h.Name }), way)
			gap = ""
		}
	}
}

func printEvents(w io.Writer, events []provision.MemberEvent) {
	if len(events) == 0 {
		return
	}
	t := textfmt.NewTable("LAST DAY", "HOST", "EVENT", "DETAILS")
	for _, e := range events {
		t.AppendRow(table.Row{e.Time.Local().Format(time.DateTime), e.Host, e.Kind, e.Text})
	}
	textfmt.PrintTable(w, t)
	fmt.Fprintln(w)
}

// short formats a measured duration in milliseconds.
func short(d time.Duration) string {
	if d == 0 {
		return "unknown"
	}
	return fmt.Sprintf("%.2f ms", float64(d)/float64(time.Millisecond))
}

// printAside lists data that was moved aside.
func printAside(w io.Writer, all []provision.Aside) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "old data that was renamed; delete it when you no longer need it:")
	for _, aside := range all {
		fmt.Fprintf(w, "  %9s  %s\n", humanize.IBytes(uint64(max(0, aside.Bytes))), aside.Delete)
	}
	fmt.Fprintln(w)
}
