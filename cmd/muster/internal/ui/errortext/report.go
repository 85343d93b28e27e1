package errortext

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// Exit codes. Scripts depend on them: do not renumber.
const (
	ExitOK     = 0
	ExitFailed = 1 // the operation started and failed
	ExitUsage  = 2 // the command line or the inventory is invalid; no operation started
)

// ExitDrift is the exit code of plan when there are changes to make. All its
// errors exit with ExitFailed, so that a script can tell them apart.
const ExitDrift = 2

// Printer prints the errors of one command line.
type Printer struct {
	// Started is set once the command line is known to be valid.
	Started bool
	// Command is the one that has ended.
	Command *cobra.Command

	io *terminal.Streams
}

// NewPrinter returns a Printer that writes to the streams.
func NewPrinter(streams *terminal.Streams) *Printer { return &Printer{io: streams} }

// Report prints err, if any, and returns its exit code.
func (p *Printer) Report(err error) int {
	if err == nil {
		return ExitOK
	}
	if p.Started && !isAnswered(err) {
		_ = p.io.Print.Notice(NewLine(p.io.Advice, "", err), nil)
	}
	if problems, ok := errors.AsType[inventory.Problems](err); ok {
		reportProblems(p.io.Err, problems)
		return ExitUsage
	}
	if client, ok := errors.AsType[*ClientError](err); ok {
		return client.Status
	}
	if errors.Is(err, ErrUnhealthy) && p.io.Brief(p.io.Out) && terminal.IsTerminal(p.io.Err) { // the next command stays the last line
		return ExitFailed
	}
	fmt.Fprintf(p.io.Err, "error: %s\n", HintsIn(p.io.Advice, Of(err, p.io.Brief(p.io.Err))))
	wrongUsage := !p.Started || usage.Is(err)
	hint := p.io.Advice.Complete(FinalHint(err))
	var undone *provision.UndoneError
	unfinished := mayLeaveRestore(err)
	switch {
	case errors.Is(err, context.Canceled) && unfinished:
		fmt.Fprintln(p.io.Err,
			"hint: the command was interrupted, and the members may be stopped; status names the ways to finish it or to give it up")
	case errors.Is(err, context.Canceled) && errors.As(err, &undone):
		fmt.Fprintln(p.io.Err, "hint: the command was interrupted, and the old members accept writes again; run it again for a new attempt")
	case errors.Is(err, context.Canceled):
		fmt.Fprintln(p.io.Err, "hint: the command was interrupted; run it again to resume")
	case hint != "":
		fmt.Fprintf(p.io.Err, "hint: %s\n", hint)
	case wrongUsage && p.Command != nil && p.Command.HasParent():
		fmt.Fprintf(p.io.Err, "hint: run %s --help for its arguments and flags\n", p.Command.CommandPath())
	case wrongUsage:
		fmt.Fprintln(p.io.Err, "hint: run muster --help for the commands and their flags")
	}
	hasEnded := p.Command != nil // heal --every reports while it runs
	if hasEnded && p.Command.Name() != "status" && p.io.Brief(p.io.Err) && lostHalf(err, len(p.io.Advice.Hosts)) {
		fmt.Fprintln(p.io.Err, p.io.Advice.Complete("\nif these machines are down, a cluster on them has no quorum\nnext: muster status"))
	} else if unfinished {
		fmt.Fprintln(p.io.Err, p.io.Advice.Complete("next: muster status"))
	}
	if wrongUsage {
		return ExitUsage
	}
	return ExitFailed
}

// mayLeaveRestore reports whether a restore or a recovery has ended halfway, and has not merely refused. The
// operator may have seen that the snapshot is the wrong one, so only status can name the next command.
func mayLeaveRestore(err error) bool {
	var failure *provision.Failure
	if !errors.As(err, &failure) || (failure.Operation != "restore" && failure.Operation != "recover") {
		return false
	}
	var refusal *provision.PreflightError
	isLocal := errors.Is(err, provision.ErrLocal) || errors.Is(err, provision.ErrLocked)
	refused := errors.As(err, &refusal) || isLocal || failure.Errors[0].Step == "connect"
	return !refused || errors.Is(err, context.Canceled)
}

// reportProblems prints each problem with its hint. The line starts with the
// position, so that editors and terminals can jump to it.
func reportProblems(w io.Writer, problems inventory.Problems) {
	fmt.Fprintf(w, "error: the inventory is invalid: %s\n", problems.Count())
	for _, p := range problems {
		fmt.Fprintln(w, p)
	}
	fmt.Fprintln(w, "hint: correct the lines above and run the command again; no host was contacted")
}
