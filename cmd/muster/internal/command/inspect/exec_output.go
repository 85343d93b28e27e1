package inspect

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"

	"muster/provision"
	"muster/provision/remote"
)

// hostOutput prints the output of one host as it comes.
type hostOutput struct {
	stdout, stderr lineWriter
}

// newHostOutput puts label before each line, except for the standard output with --raw.
func (o *execOptions) newHostOutput(label string) *hostOutput {
	var h hostOutput
	h.stdout.print = func(line string) {
		o.prompt.Question.RLock() // another host may be asking
		defer o.prompt.Question.RUnlock()
		_ = o.io.Print.Line(nil, func(w io.Writer) {
			if !o.exec.raw {
				line = label + strings.TrimSuffix(line, "\n") + "\n"
			}
			fmt.Fprint(w, line)
		})
	}
	h.stderr.print = func(line string) {
		o.prompt.Question.RLock()
		defer o.prompt.Question.RUnlock()
		_ = o.io.Print.Notice(nil, func(w io.Writer) { fmt.Fprintln(w, label+strings.TrimSuffix(line, "\n")) })
	}
	return &h
}

// labelOf returns the name of a host in a column of some width.
func labelOf(host string, width int) string { return fmt.Sprintf("%-*s  ", width, host) }

func (h *hostOutput) flush() {
	h.stdout.flush()
	h.stderr.flush()
}

// printEnd says how the command has failed, if it has.
func (h *hostOutput) printEnd(r provision.ExecResult) {
	if !h.stderr.used { // the command has not begun, and the login shell or sudo says why
		_, _ = io.WriteString(&h.stderr, r.Stderr)
	}
	h.flush()
	switch {
	case r.Error != "" && r.Hint != "":
		fmt.Fprintf(&h.stderr, "error: %s\nhint: %s\n", r.Error, r.Hint)
	case r.Error != "":
		fmt.Fprintf(&h.stderr, "error: %s\n", r.Error)
	case r.ExitStatus != 0:
		fmt.Fprintf(&h.stderr, "exit status %d\n", r.ExitStatus)
	}
}

// printKept prints the standard output that was kept until the command had ended.
func (h *hostOutput) printKept(r provision.ExecResult, copied *rawCopy) {
	if copied != nil {
		copied.add(r)
		return
	}
	_, _ = io.WriteString(&h.stdout, r.Stdout)
	h.stdout.flush()
	if isTruncated(r) {
		fmt.Fprintf(&h.stderr, "warning: the output is truncated after %s\nhint: %s\n", humanize.IBytes(remote.OutputLimit), oneHostHint)
	}
}

const oneHostHint = "name one host at a time; its output has no limit"

func isTruncated(r provision.ExecResult) bool {
	return r.Lost > 0 && len(r.Stdout) == remote.OutputLimit
}

// lineWriter prints whole lines, so that those of several hosts do not mix.
type lineWriter struct {
	// print gets a line with its end, if it has one.
	print func(line string)
	rest  []byte
	used  bool
}

func (w *lineWriter) Write(p []byte) (int, error) {
	const longLine = 64 << 10
	for part := range bytes.Lines(p) {
		w.used, w.rest = true, append(w.rest, part...)
		if bytes.HasSuffix(part, []byte("\n")) || len(w.rest) > longLine {
			w.flush()
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	if len(w.rest) > 0 {
		w.print(overwritten(string(w.rest)))
	}
	w.rest = w.rest[:0]
}

// overwritten returns what a terminal shows of a line with carriage returns, such as the progress of apt.
func overwritten(line string) string {
	text := strings.TrimSuffix(line, "\n")
	if !strings.Contains(text, "\r") {
		return line
	}
	var shown []rune
	for part := range strings.SplitSeq(text, "\r") {
		over := []rune(part)
		shown = append(shown, over[copy(shown, over):]...)
	}
	return string(shown) + line[len(text):]
}
