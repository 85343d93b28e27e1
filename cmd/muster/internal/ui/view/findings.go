package main

import (
	"cmp"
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

// sameCauses returns the findings together that differ only by their host.
func sameCauses(found []provision.Finding) [][]provision.Finding {
	return groups(found, func(f provision.Finding) [3]string {
		return [3]string{severity(f), sharedCause(f), withoutHost(f, f.Remedy)}
	})
}

func sharedCause(f provision.Finding) string { return withoutHost(f, cmp.Or(f.Cause, f.What)) }

// printFindings prints each cause once, with all hosts that have it.
func printFindings(w io.Writer, format string, found []provision.Finding) {
	for _, same := range sameCauses(found) {
		first, text := same[0], strings.ReplaceAll(sharedCause(same[0]), hostMark, joined(same, hostOf))
		if first.Server != "" {
			text = "no SSH connection to " + joined(same, func(f provision.Finding) string { return f.Server }) + ": " + text
		}
		text = severity(first) + ": " + joined(same, func(f provision.Finding) string { return f.Where }) + ": " + text
		if first.Command != "recover" && first.Command != "restore" { // their doubts decide about lost writes
			text = shortened(text)
		}
		for _, f := range same {
			if f.Quote != "" {
				text += "\n  " + hostOf(f) + ": " + f.Quote
			}
		}
		fmt.Fprintf(w, format, text, sharedFix(same))
	}
}

// sharedFix returns the fix for the first host, and names the hosts that it leaves out.
func sharedFix(same []provision.Finding) string {
	fix := same[0].Remedy
	others := slices.DeleteFunc(slices.Clone(same), func(f provision.Finding) bool { return f.Remedy == fix })
	if len(others) > 0 {
		return fix + "; then, one at a time, do the same for " + joined(others, hostOf)
	}
	return orDash(fix)
}

const hostMark = "\x00"

func withoutHost(f provision.Finding, text string) string {
	return regexp.MustCompile(`(^|\s)`+regexp.QuoteMeta(hostOf(f))+`($|[\s,;])`).ReplaceAllString(text, "${1}"+hostMark+"${2}")
}

func hostOf(f provision.Finding) string {
	host, _, _ := strings.Cut(f.Where, " -> ")
	return host
}

// groups returns the elements that have the same key together, in the order of the first ones.
func groups[T any, K comparable](all []T, key func(T) K) (grouped [][]T) {
	at := map[K]int{}
	for _, one := range all {
		k := key(one)
		if _, known := at[k]; !known {
			at[k], grouped = len(grouped), append(grouped, nil)
		}
		grouped[at[k]] = append(grouped[at[k]], one)
	}
	return grouped
}

// joined lists a text of each element, and none twice.
func joined[T any](all []T, text func(T) string) string {
	var texts []string
	for _, same := range groups(all, text) {
		texts = append(texts, text(same[0]))
	}
	return strings.Join(texts, ", ")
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
	printFindings(w, "\n%s\n  fix: %s\n", s.Findings)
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
	return percent(used, of) + " of " + humanize.IBytes(uint64(of))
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
