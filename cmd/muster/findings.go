package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"

	"muster/provision"
	"muster/provision/hint"
)

// unhealthy returns errUnhealthy. It has the fix of the first problem as its hint, unless the text above has that fix.
func (a *app) unhealthy(s *provision.Status) error { return a.withFirstFix(errUnhealthy, s.Findings) }

func (a *app) withFirstFix(err error, found []provision.Finding) error {
	if len(found) == 0 || a.output == outputText {
		return err
	}
	return hint.Add(err, found[max(0, slices.IndexFunc(found, func(f provision.Finding) bool { return !f.Warning }))].Remedy)
}

// causeWidth is three lines of a terminal.
const causeWidth = 3 * 80

// printFindings prints each cause once, with all hosts that have it and the fix for the first one.
func printFindings(w io.Writer, format string, found []provision.Finding, kind func(provision.Finding) string) {
	type cause struct {
		provision.Finding
		places, hosts []string
		quotes        string
	}
	var causes []*cause
	known := map[[3]string]*cause{}
	for _, f := range found {
		host, _, _ := strings.Cut(f.Where, " -> ")
		name := regexp.MustCompile(`(^|\s)` + regexp.QuoteMeta(host) + `($|[\s,;])`)
		f.What = name.ReplaceAllString(strings.TrimSuffix(f.What, "; "+f.Quote), "${1}\x00${2}")
		key := [3]string{kind(f), f.What, name.ReplaceAllString(f.Remedy, "${1}\x00${2}")}
		if known[key] == nil {
			known[key] = &cause{Finding: f}
			causes = append(causes, known[key])
		}
		if f.Quote != "" {
			known[key].quotes += "\n  " + host + ": " + f.Quote
		}
		known[key].places, known[key].hosts = append(known[key].places, f.Where), append(known[key].hosts, host)
	}
	for _, c := range causes {
		text := kind(c.Finding) + ": " + strings.Join(c.places, ", ") + ": " + strings.ReplaceAll(c.What, "\x00", strings.Join(c.hosts, ", "))
		if c.Command != "recover" && c.Command != "restore" { // their doubts decide about lost writes
			text = shortened(text)
		}
		fmt.Fprintf(w, format, text+c.quotes, orDash(c.Remedy))
	}
}

// shortened leaves out the last clauses of a long cause.
func shortened(text string) string {
	const more = "; ... (-o json has all)"
	if len(text) <= causeWidth {
		return text
	}
	end := strings.LastIndex(text[:causeWidth-len(more)], "; ")
	if end < 0 {
		end = strings.Index(text, "; ")
	}
	if end < 0 {
		return text
	}
	return text[:end] + more
}

func severity(f provision.Finding) string {
	if f.Warning {
		return "warning"
	}
	return "problem"
}

// printProblems prints the causes with their fixes, or without a diagnosis what the members say.
func printProblems(w io.Writer, s provision.Status) {
	printFindings(w, "\n%s\n  fix: %s\n", s.Findings, severity)
	if slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return !f.Warning }) {
		return
	}
	for _, m := range s.Members {
		if m.Problem != "" {
			fmt.Fprintf(w, "%s: %s\n", m.Name, m.Problem)
		}
	}
	if s.Problem != "" {
		fmt.Fprintln(w, s.Problem)
	}
}

// printUsage prints how full the database and the disk of each host are.
func printUsage(w io.Writer, s provision.Status) {
	if !slices.ContainsFunc(s.Members, func(m provision.MemberStatus) bool { return m.DiskSize > 0 }) {
		return
	}
	t := newTable("NAME", "QUOTA", "DISK", "MUSTER")
	for _, m := range s.Members {
		t.AppendRow(table.Row{m.Name, share(m.DBInUse, m.Quota), share(m.DiskSize-m.DiskFree, m.DiskSize), orDash(m.Release)})
	}
	fmt.Fprintln(w)
	printTable(w, t)
}

func share(used, of int64) string {
	if of <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d%% of %s", used*100/of, humanize.IBytes(uint64(of)))
}

// printAside lists data that was moved aside.
func printAside(w io.Writer, all []provision.Aside) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "data that was moved aside; delete it when you no longer need it:")
	for _, aside := range all {
		fmt.Fprintf(w, "  %9s  %s\n", humanize.IBytes(uint64(max(0, aside.Bytes))), aside.Delete)
	}
	fmt.Fprintln(w)
}
