package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/screen"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Exit codes. Scripts depend on them: do not renumber.
const (
	exitOK     = 0
	exitFailed = 1 // the operation started and failed
	exitUsage  = 2 // the command line or the inventory is invalid; no operation started
)

const (
	defaultInventory = inventories.DefaultFile
	standardInput    = inventories.StandardInput

	outputText = "text"
	outputJSON = output.JSON
	outputWide = "wide" // text with all details
	// Only for status:
	outputHTML = "html"
	outputYAML = output.YAML
)

// app holds what the subcommands share: the streams, the common flags and the
// state derived from them.
type app struct {
	sudo     *remote.Sudo
	sudoOnce sync.Once
	masters  remote.Masters
	risks    risks
	// restoreOwners are the results of fileowner.Keep.
	restoreOwners []func() error

	streams

	// files are inventory files and directories of them.
	files []string
	// selected are the names of the clusters to work on; empty for all.
	selected []string
	output   string
	json     bool
	wide     bool // output is text, and was "wide"
	logLevel string
	// briefProgress is set by a command that prints its plan, which has the single files.
	briefProgress bool
	logFile       string
	noColor       bool
	// eventsFile receives the events, "-" for standard output.
	eventsFile     string
	connectTimeout time.Duration
	// awaitsBoot is set for the commands that meet new machines.
	awaitsBoot bool
	// caIdentity is the identity file that decrypts the keys in the certificate directory.
	caIdentity string
	// identityPassphrases has a function for each SSH key that asks for its passphrase once.
	identityPassphrases sync.Map
	pipes               pipeCopies

	// command is the one that has ended.
	root, command *cobra.Command
	// advice is set when the inventory is loaded.
	advice paste.Completer
	// askNames is provision.FindNames for the command that runs.
	askNames func([]*inventory.Cluster) error

	started bool // the command line is valid
	// screen is locked during a prompt and during each write of the live
	// display.
	screen sync.Mutex
	// question is locked during a prompt, and for reading while progress is reported.
	question sync.RWMutex
	// answers are the waits for the operator at the questions.
	answers []answerTime
	// wait is nil unless the terminal shows what the command waits for.
	wait      *screen.Wait
	stopWaits func()
	print     output.Printer // of all results
	log       *slog.Logger
	logSink   io.Closer
	events    *events // nil without --events

	// partOf and cluster are set in the app for one of several clusters, which leaves keys and prompts to that of the command.
	partOf  *fleet
	cluster *inventory.Cluster
	// reservation is what a routine that succeeds has left undone. Its verdict among several clusters says so.
	reservation string
}

// start checks the common flags and opens the log. It runs before every
// subcommand, after cobra has accepted the command line.
func (a *app) start(cmd *cobra.Command) error {
	command := cmd.CommandPath()
	switch formats := formatsOf(command); {
	case a.json:
		a.output = outputJSON
	case !slices.Contains(formats, a.output):
		return usage.Error(fmt.Errorf("invalid --output %q", a.output), "use "+english.WordSeries(formats, "or"))
	case a.output == outputWide:
		a.output, a.wide = outputText, true
	}
	a.showWaits(cmd)
	a.err, a.out = a.fit(a.err), textWriter{out: raw(a.out), wait: a.wait}
	if a.output == outputText && !printsData(command) {
		a.out = a.fit(a.out)
	}
	if a.connectTimeout <= 0 {
		return usage.Error(fmt.Errorf("invalid --connect-timeout %v", a.connectTimeout), "use a positive duration, for example 5s")
	}
	a.awaitsBoot = meetsNewMachines(command)
	var level slog.Level
	if err := level.UnmarshalText([]byte(a.logLevel)); err != nil {
		return usage.Error(fmt.Errorf("invalid --log-level %q", a.logLevel), "use debug, info, warn or error")
	}
	console := slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: level})
	a.log = slog.New(console)
	if a.logFile != "" {
		f, err := os.OpenFile(a.logFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("open the log file: %w", err)
		}
		a.logSink = f
		file := slog.NewJSONHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug})
		a.log = slog.New(slog.NewMultiHandler(console, file))
	}
	if err := a.openEvents(command); err != nil {
		return err
	}
	a.print = output.Printer{Format: a.output, Out: a.out, Err: &quietWriter{mu: &a.screen, out: a.err}}
	if !printsUsersText(command) {
		a.print.Edit = func(text string) string { return a.advice.Complete(text) }
	}
	a.askNames = func(clusters []*inventory.Cluster) error {
		ctx := cmd.Context()
		return provision.FindNames(ctx, strings.TrimPrefix(command, "muster "), clusters, a.options(ctx, operationFlags{}, nil))
	}
	a.started = true
	return nil
}

// formatsOf returns the values of --output for a command.
func formatsOf(command string) []string {
	if command == "muster status" {
		return []string{outputText, outputWide, outputJSON, outputYAML, outputHTML}
	}
	return []string{outputText, outputWide, outputJSON}
}

// printsUsersText reports whether the results of a command have keys, logs or scripts. A command of muster in them is no advice.
func printsUsersText(command string) bool {
	return isOneOf(command, "backup diff", "backup history", "exec", "kubeadm", "logs", "top")
}

// printsData reports whether the standard output of a command may be copied into a file, or comes from another program.
func printsData(command string) bool {
	return printsUsersText(command) || isOneOf(command, "certs export", "completion", "ctl", "init")
}

func isOneOf(command string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(command, "muster "+name) })
}

// meetsNewMachines is false for the commands that have to answer quickly although a host is down.
func meetsNewMachines(command string) bool {
	return isOneOf(command, "apply", "doctor", "exec", "kubeadm", "plan", "recover", "replace", "restore", "trust")
}

func (a *app) close() {
	if a.stopWaits != nil {
		a.stopWaits()
	}
	for _, restore := range a.restoreOwners {
		if err := restore(); err != nil {
			fmt.Fprintf(a.err, "warning: files of this run may still belong to root: %v; give them to the owner of the directory with chown\n", err)
		}
	}
	a.masters.Close()
	a.pipes.close()
	if a.logSink != nil {
		a.logSink.Close()
	}
}

// answeredError is an error after which standard output already has a complete
// JSON result.
type answeredError struct{ error }

func (e answeredError) Unwrap() error { return e.error }

// answered reports whether standard output already has the complete result that
// err is about.
func answered(err error) bool {
	for _, sentinel := range []error{errUnhealthy, errFindings, errCertificates, errCertificatesUnread, errExecFailed} {
		if errors.Is(err, sentinel) {
			return true
		}
	}
	var fleet *fleetError
	var other answeredError
	return errors.As(err, &fleet) || errors.As(err, &other)
}

// report prints err, if any, and returns its exit code.
func (a *app) report(err error) int {
	if err == nil {
		return exitOK
	}
	if a.started && !answered(err) {
		_ = a.print.Notice(newErrorLine(a.advice, "", err), nil)
	}
	if problems, ok := errors.AsType[inventory.Problems](err); ok {
		reportProblems(a.err, problems)
		return exitUsage
	}
	if client, ok := errors.AsType[*clientError](err); ok {
		return client.status
	}
	if errors.Is(err, errUnhealthy) && a.brief(a.out) && isTerminal(a.err) { // the next command stays the last line
		return exitFailed
	}
	fmt.Fprintf(a.err, "error: %s\n", hintsIn(a.advice, errorText(err, a.brief(a.err))))
	wrongUsage := !a.started || usage.Is(err)
	hint := a.advice.Complete(finalHint(err))
	var undone *provision.UndoneError
	unfinished := mayLeaveRestore(err)
	switch {
	case errors.Is(err, context.Canceled) && unfinished:
		fmt.Fprintln(a.err,
			"hint: the command was interrupted, and the members may be stopped; status names the ways to finish it or to give it up")
	case errors.Is(err, context.Canceled) && errors.As(err, &undone):
		fmt.Fprintln(a.err, "hint: the command was interrupted, and the old members accept writes again; run it again for a new attempt")
	case errors.Is(err, context.Canceled):
		fmt.Fprintln(a.err, "hint: the command was interrupted; run it again to resume")
	case hint != "":
		fmt.Fprintf(a.err, "hint: %s\n", hint)
	case wrongUsage && a.command != nil && a.command.HasParent():
		fmt.Fprintf(a.err, "hint: run %s --help for its arguments and flags\n", a.command.CommandPath())
	case wrongUsage:
		fmt.Fprintln(a.err, "hint: run muster --help for the commands and their flags")
	}
	hasEnded := a.command != nil // heal --every reports while it runs
	if hasEnded && a.command.Name() != "status" && a.brief(a.err) && lostHalf(err, len(a.advice.Hosts)) {
		fmt.Fprintln(a.err, a.advice.Complete("\nif these machines are down, a cluster on them has no quorum\nnext: muster status"))
	} else if unfinished {
		fmt.Fprintln(a.err, a.advice.Complete("next: muster status"))
	}
	if wrongUsage {
		return exitUsage
	}
	return exitFailed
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
