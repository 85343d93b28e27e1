package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/provision"
)

// printBriefStatus is the status for a terminal, whose last lines stay on the screen.
func printBriefStatus(w io.Writer, s provision.Status) {
	printVerdict(w, s)
	s.Findings = slices.Clone(s.Findings)
	for i, f := range s.Findings {
		s.Findings[i].Quote = strings.TrimSuffix(f.Quote, f.LogLine) + causeOfLine(f.LogLine)
	}
	printProblems(w, s)
	printMachineChanges(w, s)
	t := newTable("NAME", "ROLE", "HEALTH", "VERSION", "DB", "QUOTA", "DISK", "CERTIFICATE")
	for _, m := range s.Members {
		row, left := memberRow(m), "-"
		if !m.CertificateExpires.IsZero() {
			left = count(int(time.Until(m.CertificateExpires).Round(day)/day), "day")
		}
		quota, disk := percent(m.DBInUse, m.Quota), percent(m.DiskSize-m.DiskFree, m.DiskSize)
		version, role, size, health := row[3], row[4], row[5], row[8]
		t.AppendRow(table.Row{m.Name, role, health, version, size, quota, disk, left})
	}
	fmt.Fprintln(w)
	printTable(w, t)
	var servers []string
	for _, a := range s.APIServers {
		servers = append(servers, a.Machine+" "+map[string]string{"yes": "ready", "no": "NOT READY", "unknown": "unknown"}[a.Ready])
	}
	if len(servers) > 0 {
		fmt.Fprintln(w, "kube-apiserver: "+strings.Join(servers, ", "))
	}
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

// quoteWidth is two lines of a terminal.
const quoteWidth = 150

// causeOfLine shortens a line of a log. In a chain of errors the cause stands last.
func causeOfLine(line string) string {
	if fields, isJSON := logFields(line); isJSON {
		var parts []string
		for _, f := range fields {
			if f.name == "msg" || f.name == "error" || f.name == "err" {
				parts = append(parts, strings.Trim(f.text, `"`))
			}
		}
		line = strings.Join(parts, ": ")
	}
	for cut := ""; ; cut = "... " {
		_, cause, isChain := strings.Cut(line, ": ")
		if len(line) <= quoteWidth || !isChain {
			return cut + line
		}
		line = cause
	}
}

func percent(used, of int64) string {
	if of <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d%%", used*100/of)
}
