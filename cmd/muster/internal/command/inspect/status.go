package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// errUnhealthy makes status exit with 1, after the status was printed.
var errUnhealthy = errors.New("the cluster is not healthy")

func newStatusCommand(a *app) *cobra.Command {
	var watch bool
	var flags operationFlags
	var interval time.Duration
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "show the status of every member",
		Example: "  muster status\n  muster status --watch",
		Long: `status says in its first line whether Kubernetes is down, whether clients can
write now, and how many more members may fail. On a terminal, the problems follow,
then one line per member, and last the next command. HEALTH is ok, degraded (it serves, with a warning), failing,
unknown (it could not be asked), or empty (not added yet).

status verifies that the members have the same history and the same keys,
and changes nothing on the hosts. For each problem it prints the cause and the next
command, and what has changed on the machine since it last worked. The exit code is 1
unless every member is healthy, all agree, and the backups of the inventory work. It
is also 1 if no kube-apiserver can write, or Kubernetes has lost its objects.
VERSION is the release of musterd, or of etcd.

-o wide adds the IDs and endpoints of the members, the state of raft, and when each
member has last read all of its values (VERIFIED), and the last five operations
that have changed the hosts. -o yaml has the same content as -o json.

--watch repeats the query, without the kube-apiservers and the keys, until it is
interrupted. -o html writes a web page with the members, the output of muster top,
the certificates and the backups. It is a single file that you can send to others;
it has names of keys, but no values. Both work on one cluster; otherwise the
inventory can have several.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return a.watchStatus(cmd.Context(), interval)
			}
			return a.status(cmd.Context(), flags)
		},
	}
	cmd.Flags().BoolVar(&flags.quick, "quick", false, "omit the comparison of the keys, which takes minutes with a large database in etcd")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "repeat the query until interrupted")
	cmd.Flags().Var(newDuration(&interval, 2*time.Second), "interval", "with --watch, time between two queries")
	cmd.Flags().StringVar(&flags.etcdPrefix, "etcd-prefix", "", etcdPrefixUsage)
	cmd.Flags().BoolVar(&flags.newKube, "accept-new-kubernetes", false, "accept that the former objects of Kubernetes are gone")
	cmd.MarkFlagsMutuallyExclusive("watch", "accept-new-kubernetes")
	return cmd
}

func (a *app) status(ctx context.Context, flags operationFlags) error {
	clusters, err := a.loadInventories()
	switch {
	case err != nil:
		return err
	case len(clusters) > 1:
		return a.statusFleet(ctx, flags, clusters)
	}
	cluster := clusters[0]
	notes := only(a.err, func(e provision.Event) bool { return e.Kind == provision.EventNote && e.Host == "" })
	status, err := provision.GetStatus(ctx, cluster, a.options(ctx, flags, notes))
	if err != nil {
		return err
	}
	completeFindings(a.advice, status.Findings)
	missing := notInstalledIn(cluster, status.Findings)
	if a.output == outputHTML {
		err = a.writePage(ctx, cluster, status)
	} else {
		err = a.print.Document(status, func(w io.Writer) {
			if missing == nil {
				a.printStatus(w, *status)
			} else {
				printProblems(w, provision.Status{Findings: slices.DeleteFunc(slices.Clone(status.Findings), func(f provision.Finding) bool { return f.Code == "not-installed" })})
			}
		})
	}
	switch {
	case err != nil:
		return err
	case missing != nil:
		return answeredError{missing}
	}
	if !status.Healthy {
		return a.unhealthy(status)
	}
	return nil
}

func (a *app) printStatus(w io.Writer, s provision.Status) {
	if a.brief(a.out) {
		printBriefStatus(w, s)
		return
	}
	printVerdict(w, s)
	fmt.Fprintf(w, "cluster %s (%s)\n\n", s.Cluster, orDash(s.ClusterID))
	printMemberTable(w, s, a.wide)
	if len(s.APIServers) > 0 {
		t := newTable("KUBE-APISERVER", "STARTED BY", "READY", "USES")
		for _, a := range s.APIServers {
			t.AppendRow(table.Row{a.Machine, orDash(a.StartedBy), a.Ready, storesText(a)})
		}
		fmt.Fprintln(w)
		printTable(w, t)
	}
	if a.wide {
		printOperations(w, s.Operations)
	}
	printUsage(w, s)
	printRelaysAndBackup(w, s)
	printProblems(w, s)
	printMachineChanges(w, s)
	printEmergencyPage(w, s)
}

func printRelaysAndBackup(w io.Writer, s provision.Status) {
	printRelays(w, s.Members)
	if text := backupText(s); text != "" {
		fmt.Fprintln(w, text)
	}
}

// printMachineChanges prints what may have caused the problems.
func printMachineChanges(w io.Writer, s provision.Status) {
	printSuspect(w, s)
	if lines := changeLines(s.Changes, time.Now()); len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
}

// printEmergencyPage names the page of the manual if data is lost, or if machines that writes need cannot be asked.
func printEmergencyPage(w io.Writer, s provision.Status) {
	rebuilds := slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return f.Command == "recover" || f.Command == "restore" })
	away := slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.DiskSize == 0 })
	if v := s.Verdict; v != nil && !s.Healthy && (rebuilds || away && v.Writes != "yes") {
		fmt.Fprintln(w, "\nif machines or data are lost, follow docs/cluster-down.md of muster's manual")
	}
}

// changeLines describes the most likely causes among the changes.
func changeLines(changes []provision.MachineChange, now time.Time) (lines []string) {
	const most = 5
	when := func(t time.Time) string {
		if t.Local().Format(time.DateOnly) == now.Format(time.DateOnly) {
			return t.Local().Format("15:04")
		}
		return t.Local().Format("2006-01-02 15:04")
	}
	for _, c := range changes[:min(most, len(changes))] {
		line := fmt.Sprintf("since %s, when %s last worked: %s", when(c.Since), c.Machine, c.What)
		if !c.Time.IsZero() {
			line += " (" + when(c.Time) + ")"
		}
		lines = append(lines, line)
	}
	if len(changes) > most {
		lines[most-1] += fmt.Sprintf("; -o json has %d more", len(changes)-most)
	}
	return lines
}

func printRelays(w io.Writer, members []provision.MemberStatus) {
	for _, m := range members {
		if m.RelaysTo == "" {
			continue
		}
		healthy := "member " + m.RelaysTo
		if i := slices.IndexFunc(members, func(other provision.MemberStatus) bool { return other.ID == m.RelaysTo }); i >= 0 {
			healthy = members[i].Name
		}
		fmt.Fprintf(w, "%s is slow, and relays the requests of its clients to %s\n", m.Name, healthy)
	}
}

func storesText(a provision.APIServerStatus) string {
	return orDash(strings.Join(slices.Concat(a.Members, a.Others), ", "))
}

func printVerdict(w io.Writer, s provision.Status) {
	if s.Verdict != nil {
		fmt.Fprintln(w, s.Verdict.Text)
	}
}

// backupText says how old the newest backup is, and whether it is off the hosts.
func backupText(s provision.Status) string {
	const samePeriod = 3 * time.Minute // the hosts save their snapshots at about the same time
	b := s.Backups
	if b == nil {
		return ""
	}
	age := func(t time.Time) string { return cmp.Or(strings.Trim(agoText(time.Since(t)), " ()"), "just now") }
	unread := ""
	if len(b.Unread) > 0 {
		unread = "; unknown: " + strings.Join(b.Unread, ", ")
	}
	offHosts := slices.MaxFunc([]time.Time{b.Complete, b.OnWorkstation, b.InLocation}, time.Time.Compare)
	switch {
	case b.InLocation.After(b.OnWorkstation) && b.OnHosts.Sub(b.InLocation) <= samePeriod:
		return "newest backup: " + age(b.InLocation) + ", in the backup location" + unread
	case offHosts.IsZero() && b.OnHosts.IsZero() && unread == "":
		return "newest backup: none yet"
	case offHosts.IsZero() && b.OnHosts.IsZero():
		return "newest backup: none found" + unread
	case offHosts.IsZero():
		return "newest backup: " + age(b.OnHosts) + ", only on the hosts" + unread
	case b.OnHosts.After(b.OnWorkstation) && b.OnHosts.Sub(b.Complete) > samePeriod:
		return "newest backup: " + age(b.OnHosts) + ", only on the hosts; off the hosts: " + age(offHosts) + unread
	case b.Complete.IsZero() || b.OnWorkstation.Sub(b.Complete) > samePeriod:
		return "newest backup: " + age(offHosts) + ", off the hosts, on this workstation" + unread
	}
	return locationText(s)
}

func locationText(s provision.Status) string {
	b := s.Backups
	state := b.Complete.Local().Format(timeFormat) + agoText(time.Since(b.Complete)) + ", off the hosts"
	if b.Directory != "" {
		state += " only if " + b.Directory + " is"
	}
	if b.Periodic {
		return "backup location: newest snapshot of " + state
	}
	verified := "not verified yet"
	switch {
	case !b.Verified.IsZero():
		verified = "verified " + b.Verified.Local().Format(timeFormat)
	case slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.ServerRelease == "" }):
		// One member verifies, and its metrics, which also have its release, may be the missing ones.
		verified = "last verification unknown"
	}
	return "continuous backup: complete " + state + ", " + verified
}

// agoText is empty for less than a minute.
func agoText(age time.Duration) string {
	switch {
	case age < time.Minute:
		return ""
	case age < 2*time.Hour:
		return fmt.Sprintf(" (%d min ago)", age/time.Minute)
	case age < 48*time.Hour:
		return fmt.Sprintf(" (%d h ago)", age/time.Hour)
	}
	return fmt.Sprintf(" (%d days ago)", age/(24*time.Hour))
}

// clearScreen moves the cursor to the upper left corner and clears the screen.
const clearScreen = "\x1b[H\x1b[J"

// watchStatus prints the status until it is interrupted. On a terminal it replaces
// the previous status; as JSON it prints one line per status.
func (a *app) watchStatus(ctx context.Context, interval time.Duration) error {
	switch {
	case a.output == outputHTML:
		return usage.Error(errors.New("--output html cannot be used with --watch"), "omit one of them")
	case interval < minInterval:
		return usage.Error(fmt.Errorf("invalid --interval %v", interval), fmt.Sprintf("use %v or more", minInterval))
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	inPlace := isTerminal(a.out)
	return provision.WatchStatus(ctx, cluster, a.options(ctx, operationFlags{}, nil), interval, func(s *provision.Status) error {
		a.question.RLock() // a host that is connected again may ask
		defer a.question.RUnlock()
		completeFindings(a.advice, s.Findings)
		now := time.Now()
		timed := struct {
			Time time.Time `json:"time"`
			provision.Status
		}{now, *s}
		return a.print.Line(timed, func(w io.Writer) {
			if inPlace {
				fmt.Fprint(raw(a.out), clearScreen)
			}
			printVerdict(w, *s)
			fmt.Fprintf(w, "cluster %s (%s) at %s\n\n", s.Cluster, orDash(s.ClusterID), now.Format(time.TimeOnly))
			printMemberTable(w, *s, a.wide)
			printProblems(w, *s)
			printEmergencyPage(w, *s)
			fmt.Fprintln(w)
		})
	})
}

// minInterval limits the load of --watch.
const minInterval = 100 * time.Millisecond

// printMembers prints one line per member, and the problems below.
func printMembers(w io.Writer, s provision.Status) {
	printMemberTable(w, s, false)
	printProblems(w, s)
}

func printMemberTable(w io.Writer, s provision.Status, wide bool) {
	t := newTable("NAME", "ID", "ENDPOINT", "VERSION", "ROLE", "DB", "TERM", "INDEX", "HEALTH", "CERTIFICATE", "VERIFIED")
	var columns []table.ColumnConfig
	for _, name := range []string{"DB", "TERM", "INDEX"} { // also when a value is missing
		columns = append(columns, table.ColumnConfig{Name: name, Align: text.AlignRight, AlignHeader: text.AlignRight})
	}
	if !wide {
		for i, c := range columns {
			columns[i].Hidden = c.Name != "DB"
		}
		columns = append(columns, table.ColumnConfig{Name: "ID", Hidden: true}, table.ColumnConfig{Name: "ENDPOINT", Hidden: true}, table.ColumnConfig{Name: "VERIFIED", Hidden: true})
	}
	t.SetColumnConfigs(columns)
	for _, m := range s.Members {
		t.AppendRow(memberRow(m))
	}
	printTable(w, t)
}

func memberRow(m provision.MemberStatus) table.Row {
	health := "ok"
	if !m.Healthy {
		health = "failing"
	}
	health = cmp.Or(m.Health, health)
	if m.ID == "" {
		return table.Row{m.Name, "-", m.Endpoint, "-", "-", "-", "-", "-", health, "-", "-"}
	}
	role := "follower"
	switch {
	case m.Leader:
		role = "leader"
	case m.Learner:
		role = "learner"
	}
	verified := "-"
	if !m.ValuesVerified.IsZero() {
		verified = m.ValuesVerified.UTC().Format("2006-01-02T15:04Z")
	}
	return table.Row{m.Name, m.ID, m.Endpoint, cmp.Or(m.ServerRelease, m.Version), role, humanize.IBytes(uint64(max(0, m.DBSize))),
		m.RaftTerm, m.RaftIndex, health, expires(m.CertificateExpires, time.Now()), verified}
}

// expires returns the expiry date of a certificate and the days until then.
func expires(end, now time.Time) string {
	if end.IsZero() {
		return "-"
	}
	days := int(end.Sub(now).Round(24*time.Hour).Hours() / 24)
	if days < 0 {
		return "expired " + end.Format(time.DateOnly)
	}
	return fmt.Sprintf("%s (%dd)", end.Format(time.DateOnly), days)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
