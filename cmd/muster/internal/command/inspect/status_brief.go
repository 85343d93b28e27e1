package inspect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
)

// printBriefStatus is the status for a terminal, whose last lines stay on the screen.
func printBriefStatus(w io.Writer, cluster *inventory.Cluster, s provision.Status) {
	printVerdict(w, s)
	s.Findings = slices.Clone(s.Findings)
	for i, f := range s.Findings {
		s.Findings[i].Quote = strings.TrimSuffix(f.Quote, f.LogLine) + textfmt.CauseOfLine(f.LogLine)
	}
	view.PrintProblems(w, s)
	printMachineChanges(w, s)
	t := textfmt.NewTable("NAME", "ROLE", "HEALTH", "VERSION", "DB", "QUOTA", "DISK", "CERTIFICATE")
	for _, m := range s.Members {
		row, left := view.MemberRow(m), "-"
		if !m.CertificateExpires.IsZero() {
			left = textfmt.Count(int(time.Until(m.CertificateExpires).Round(day)/day), "day")
		}
		quota, disk := textfmt.Percent(m.DBInUse, m.Quota), textfmt.Percent(m.DiskSize-m.DiskFree, m.DiskSize)
		version, role, size, health := row[3], row[4], row[5], row[8]
		t.AppendRow(table.Row{m.Name, role, health, version, size, quota, disk, left})
	}
	fmt.Fprintln(w)
	textfmt.PrintTable(w, t)
	var servers []string
	for _, a := range s.APIServers {
		servers = append(servers, a.Machine+" "+map[string]string{"yes": "ready", "no": "NOT READY", "unknown": "unknown"}[a.Ready])
	}
	if len(servers) > 0 {
		fmt.Fprintln(w, "kube-apiserver: "+strings.Join(servers, ", "))
	}
	printServer(w, cluster, s)
	printRelaysAndBackup(w, s)
	printEmergencyPage(w, s)
	printNext(w, s.Findings)
}

// printNext repeats the command of the first problem.
func printNext(w io.Writer, found []provision.Finding) {
	first := slices.IndexFunc(found, func(f provision.Finding) bool { return !f.Warning })
	if first < 0 {
		return
	}
	f := found[first]
	next := cmp.Or(f.Next, "muster status")
	if beginsFix := strings.HasPrefix(f.Remedy, "run "+next); beginsFix || f.Needs == "" {
		fmt.Fprintf(w, "\nnext: %s\n", next)
		return
	}
	fmt.Fprintf(w, "\nnext, after the fix above: %s\n", next)
}
