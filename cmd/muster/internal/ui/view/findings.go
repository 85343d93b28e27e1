package view

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
)

// causeWidth is three lines of a terminal.
const causeWidth = 3 * 80

// SameCauses returns the findings together that differ only by their host.
func SameCauses(found []provision.Finding) [][]provision.Finding {
	return textfmt.Groups(found, func(f provision.Finding) [3]string {
		return [3]string{severity(f), sharedCause(f), withoutHost(f, f.Remedy)}
	})
}

func sharedCause(f provision.Finding) string { return withoutHost(f, cmp.Or(f.Cause, f.What)) }

// PrintFindings prints each cause once, with all hosts that have it.
func PrintFindings(w io.Writer, format string, found []provision.Finding) {
	for _, same := range SameCauses(found) {
		first, text := same[0], strings.ReplaceAll(sharedCause(same[0]), hostMark, textfmt.Joined(same, hostOf))
		if first.Server != "" {
			text = "no SSH connection to " + textfmt.Joined(same, func(f provision.Finding) string { return f.Server }) + ": " + text
		}
		text = severity(first) + ": " + textfmt.Joined(same, func(f provision.Finding) string { return f.Where }) + ": " + text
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
		return fix + "; then, one at a time, do the same for " + textfmt.Joined(others, hostOf)
	}
	return textfmt.OrDash(fix)
}

const hostMark = "\x00"

func withoutHost(f provision.Finding, text string) string {
	return regexp.MustCompile(`(^|\s)`+regexp.QuoteMeta(hostOf(f))+`($|[\s,;])`).ReplaceAllString(text, "${1}"+hostMark+"${2}")
}

func hostOf(f provision.Finding) string {
	host, _, _ := strings.Cut(f.Where, " -> ")
	return host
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

// PrintProblems prints the causes with their fixes, or without a diagnosis what the members say.
func PrintProblems(w io.Writer, s provision.Status) {
	PrintFindings(w, "\n%s\n  fix: %s\n", s.Findings)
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

// CompleteFindings adds the flags of this run to the commands that the findings name.
func CompleteFindings(c paste.Completer, all []provision.Finding) {
	for i, f := range all {
		all[i].Remedy, all[i].Next = c.Complete(f.Remedy), c.Complete(f.Next)
	}
}

// RemainingText has the problems that status still reports after an operation.
func RemainingText(problems []provision.Finding) string {
	var b strings.Builder
	if len(problems) > 0 {
		b.WriteString("\nTHE CLUSTER IS NOT HEALTHY, although the members work\n")
		PrintProblems(&b, provision.Status{Findings: problems})
	}
	return b.String()
}

// OpenText lists the next steps that remain after apply, one in a line.
func OpenText(open []provision.Finding) string {
	var b strings.Builder
	for i, f := range open {
		if i == 0 {
			b.WriteString(OpenHeading)
		}
		fmt.Fprintf(&b, "  %s: %s; %s\n", f.Code, f.What, f.Remedy)
	}
	return b.String()
}

// OpenHeading stands above the next steps that apply lists.
const OpenHeading = "next steps (to skip one, list its name under ignoreWarnings):\n"
