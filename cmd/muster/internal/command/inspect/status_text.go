package inspect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
)

func (o *statusOptions) printStatus(w io.Writer, cluster *inventory.Cluster, s provision.Status) {
	if o.io.Brief(o.io.Out) {
		printBriefStatus(w, cluster, s)
		return
	}
	printVerdict(w, s)
	fmt.Fprintf(w, "cluster %s (%s)\n\n", s.Cluster, textfmt.OrDash(s.ClusterID))
	view.PrintMemberTable(w, s, o.io.Wide)
	if len(s.APIServers) > 0 {
		t := textfmt.NewTable("KUBE-APISERVER", "STARTED BY", "READY", "USES")
		for _, a := range s.APIServers {
			t.AppendRow(table.Row{a.Machine, textfmt.OrDash(a.StartedBy), a.Ready, storesText(a)})
		}
		fmt.Fprintln(w)
		textfmt.PrintTable(w, t)
	}
	if o.io.Wide {
		printOperations(w, s.Operations)
	}
	printUsage(w, s)
	printServer(w, cluster, s)
	printRelaysAndBackup(w, s)
	view.PrintProblems(w, s)
	printMachineChanges(w, s)
	printEmergencyPage(w, s)
}

// printServer says that members run etcd. An unknown release of musterd looks the same, so the inventory must agree.
func printServer(w io.Writer, cluster *inventory.Cluster, s provision.Status) {
	var versions []string
	for _, m := range s.Members {
		hasBinary := func(h inventory.Host) bool { return h.Name == m.Name && h.Server.Binary != "" }
		if m.Version != "" && m.ServerRelease == "" && slices.ContainsFunc(cluster.Hosts, hasBinary) {
			versions = append(versions, m.Version)
		}
	}
	if slices.Sort(versions); len(versions) > 0 {
		fmt.Fprintln(w, "server: etcd "+strings.Join(slices.Compact(versions), ", "))
	}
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
	return textfmt.OrDash(strings.Join(slices.Concat(a.Members, a.Others), ", "))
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
	age := func(t time.Time) string { return cmp.Or(strings.Trim(textfmt.Ago(time.Since(t)), " ()"), "just now") }
	unread := ""
	if len(b.Unread) > 0 {
		unread = "; not checked: " + strings.Join(b.Unread, ", ")
	}
	offHosts := slices.MaxFunc([]time.Time{b.Complete, b.OnWorkstation, b.InLocation}, time.Time.Compare)
	switch {
	case b.InLocation.After(b.OnWorkstation) && b.OnHosts.Sub(b.InLocation) <= samePeriod:
		return "newest backup: " + age(b.InLocation) + ", in the backup location" + unread
	case offHosts.IsZero() && b.OnHosts.IsZero() && unread == "":
		return "newest backup: none yet"
	case offHosts.IsZero() && b.OnHosts.IsZero():
		return "newest backup: unknown" + unread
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
	state := b.Complete.Local().Format(backups.TimeFormat) + textfmt.Ago(time.Since(b.Complete)) + ", off the hosts"
	if b.Directory != "" {
		state += " only if " + b.Directory + " is"
	}
	if b.Periodic {
		return "backup location: newest snapshot of " + state
	}
	verified := "not verified yet"
	switch {
	case !b.Verified.IsZero():
		verified = "verified " + b.Verified.Local().Format(backups.TimeFormat)
	case slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.ServerRelease == "" }):
		// One member verifies, and its metrics, which also have its release, may be the missing ones.
		verified = "last verification unknown"
	}
	return "continuous backup: complete " + state + ", " + verified
}

// printUsage prints how full the database and the disk of each host are.
func printUsage(w io.Writer, s provision.Status) {
	if !slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.DiskSize > 0 }) {
		return
	}
	t := textfmt.NewTable("NAME", "QUOTA", "DISK", "MUSTER")
	for _, m := range s.Members {
		t.AppendRow(table.Row{m.Name, share(m.DBInUse, m.Quota), share(m.DiskSize-m.DiskFree, m.DiskSize), textfmt.OrDash(m.Release)})
	}
	fmt.Fprintln(w)
	textfmt.PrintTable(w, t)
}

func share(used, of int64) string {
	if of <= 0 {
		return "-"
	}
	return textfmt.Percent(used, of) + " of " + humanize.IBytes(uint64(of))
}
