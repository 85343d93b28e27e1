// Package errortext turns the error of a command into its text, its hint, its JSON line and its exit code.
package errortext

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/remote"
)

// cause is an entry in the list below the first line of an error. Hosts with the same step and text share a line.
type cause struct{ step, host, text, hint string }

// Of returns the text of an error, with each cause on its own line. Brief leaves out the addresses of hosts.
func Of(err error, brief bool) string {
	var causes []cause
	if refusal := new(provision.PreflightError); errors.As(err, &refusal) {
		for _, p := range refusal.Problems {
			causes = append(causes, cause{host: p.Host, text: p.Text, hint: p.Hint})
		}
		list, lines := listCauses(causes, FinalHint(err))
		return strings.Replace(err.Error(), refusal.Error(), textfmt.Count(lines, "problem")+" found before any change"+list, 1)
	}
	var failed provision.StepErrors
	if !errors.As(err, &failed) || len(failed) < 2 {
		return err.Error()
	}
	for _, e := range failed {
		causes = append(causes, causeOf(e, brief))
	}
	list, _ := listCauses(causes, FinalHint(err))
	return strings.Replace(err.Error(), failed.Error(), textfmt.Count(len(failed), "host")+" failed"+list, 1)
}

func causeOf(e *provision.StepError, brief bool) cause {
	c := cause{step: e.Attempted() + ": ", host: e.Host, text: strings.TrimPrefix(e.Err.Error(), e.Host+": ")}
	if !isNewHost(e) {
		c.hint = hint.Of(e)
	}
	var unreached *remote.UnreachableError
	switch isUnreached := brief && errors.As(e, &unreached); {
	case isUnreached && unreached.Bastion:
		c.text = "bastion " + unreached.Address + ": " + unreached.Cause
	case isUnreached:
		c.text = unreached.Cause
	case strings.HasPrefix(c.text, e.Host+" "): // the text names the host
		c.host = ""
	}
	return c
}

// listCauses prints each hint once, below the causes that have it, unless the final hint ends with it.
func listCauses(causes []cause, final string) (list string, lines int) {
	for _, fixed := range textfmt.Groups(causes, func(c cause) string { return c.hint }) {
		for _, same := range textfmt.Groups(fixed, func(c cause) string { return c.step + c.text }) {
			hosts := textfmt.Joined(same, func(c cause) string { return c.host })
			list, lines = list+"\n  "+same[0].step+strings.TrimLeft(hosts+": ", ",: ")+same[0].text, lines+1
		}
		if !strings.HasSuffix(final, fixed[0].hint) {
			list += "\n    hint: " + fixed[0].hint
		}
	}
	return list, lines
}

// FinalHint returns the hint that follows the text of an error, or "".
func FinalHint(err error) string {
	var failure *provision.Failure
	if errors.As(err, &failure) && slices.ContainsFunc(failure.Errors, func(cause *provision.StepError) bool { return isNewHost(cause) }) {
		return "run muster trust: it shows the keys of new hosts and adds them to the inventory"
	}
	if failure != nil && len(textfmt.Groups(failure.Errors, func(e *provision.StepError) string { return hint.Of(e) })) > 1 {
		return "correct the causes and run the same command again"
	}
	if refusal := new(provision.PreflightError); errors.As(err, &refusal) {
		fixes := textfmt.Groups(refusal.Problems, func(p provision.PreflightProblem) string { return p.Hint })
		if len(fixes) > 1 && strings.HasSuffix(hint.Of(err), fixes[0][0].Hint) { // each stands below its problems
			return new(provision.PreflightError).Hint()
		}
	}
	return hint.Of(err)
}

// lostHalf reports whether an operation has failed because half of the hosts, or more, do not answer.
func lostHalf(err error, hosts int) bool {
	var failed provision.StepErrors
	errors.As(err, &failed)
	silent := 0
	for _, cause := range failed {
		if unreached := new(remote.UnreachableError); errors.As(cause, &unreached) && !unreached.Refused && !unreached.Bastion {
			silent++
		}
	}
	return silent > 0 && 2*silent >= hosts
}

// isNewHost reports whether a host was refused because its key is not known yet.
func isNewHost(err error) bool {
	var refused *remote.HostKeyError
	return errors.As(err, &refused) && refused.Unknown
}

// maxDetails is the number of lines about a failure that are printed in full.
const maxDetails = 8

// Details returns what the hosts say about a failure. If that is long, the text has
// only the errors in their logs, and the rest is in a file.
func Details(f *provision.Failure) string {
	details := f.Details()
	if strings.Count(details, "\n") <= maxDetails {
		return details
	}
	file, err := os.CreateTemp("", "muster-*.log")
	if err != nil {
		return details
	}
	_, err = file.WriteString(details)
	if err = errors.Join(err, file.Close()); err != nil {
		return details
	}
	var b strings.Builder
	for _, d := range f.Diagnoses {
		for i := len(d.Journal) - 1; i >= 0; i-- {
			if textfmt.IsFailure(d.Journal[i]) {
				fmt.Fprintf(&b, "%s: %s\n", d.Host, textfmt.ReadableLine(d.Journal[i]))
				break
			}
		}
	}
	return b.String() + "details: " + file.Name() + "\n"
}

// HintsIn completes the commands in the lines of an error that are hints.
func HintsIn(c paste.Completer, text string) string {
	return hintLine.ReplaceAllStringFunc(text, c.Complete)
}

var hintLine = regexp.MustCompile(`hint: .*`)

// Verdict sums up the result for one of several clusters in one line.
func Verdict(err error) string {
	if err == nil {
		return "ok"
	}
	first, _, _ := strings.Cut(Of(err, true), "\n")
	return "FAILED: " + first
}

// Explain prints the details of a failure as text, and returns the error, which is printed after
// them. In JSON the details are a part of the error.
func (p *Printer) Explain(err error) error {
	if f, ok := errors.AsType[*provision.Failure](err); ok {
		_ = p.io.Print.Notice(nil, func(w io.Writer) { fmt.Fprint(w, Details(f)) })
	}
	return err
}
