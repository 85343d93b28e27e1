package collector

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// CommandVariable is in the environment of an operator's command, and so of all processes that it leaves behind.
const CommandVariable = "MUSTER_EXEC"

// CommandMark is a file that has the ID of such a command, and then the lines of the Aftermath before it.
// A reboot removes it.
const CommandMark = "/run/muster.exec"

// rebootMark, followed by the ID, is a file that shows that the command has reached its own call of a reboot.
// It outlasts the reboot, and every user can create it.
const rebootMark = "/var/tmp/muster.reboot."

//go:embed scripts/reboot.sh
var rebootFunctions string

// CommandPrelude returns the lines that precede an operator's command.
func CommandPrelude(commandID string) string {
	return "export " + CommandVariable + "=" + commandID + "\nmuster_reboot_mark=" + rebootMark + commandID + "\n" + rebootFunctions
}

// aftermathLimit ends the wait for a machine that hangs while it shuts down.
const aftermathLimit = 20 * time.Second

//go:embed scripts/aftermath.sh
var aftermathScript string

// Aftermath is what a machine is still doing because of an operator's command.
type Aftermath struct {
	// Rebooted reports that the machine has started again since CommandMark was written.
	Rebooted bool
	// AskedForReboot reports that the shell of the command has called reboot, shutdown or systemctl reboot.
	AskedForReboot bool
	lines          []string
}

// ReadAftermath needs root.
func ReadAftermath(ctx context.Context, host *remote.Host, commandID string) (a Aftermath, err error) {
	limit := host.Limit(aftermathLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "look for a reboot or restart", Script: aftermathScript, Args: []string{commandID, CommandMark, rebootMark + commandID, CommandVariable},
	})
	return parseAftermath(sections), err
}

func parseAftermath(sections section.List) (a Aftermath) {
	for _, s := range sections {
		a.lines = append(a.lines, strings.TrimSpace(s.Name+" "+s.Subject))
	}
	a.Rebooted, a.AskedForReboot = slices.Contains(a.lines, "rebooted"), slices.Contains(a.lines, "asked")
	return a
}

// MarkCommand precedes a command, and returns what the machine is doing without it.
func MarkCommand(ctx context.Context, host *remote.Host, commandID string) (Aftermath, error) {
	before, err := ReadAftermath(ctx, host, commandID)
	if err != nil {
		return before, err
	}
	_, err = host.Run(ctx, remote.Command{
		Label: "mark the start of the command", Script: `printf '%s\n' "$@" >` + CommandMark, Args: append([]string{commandID}, before.lines...),
	})
	return before, err
}

// UnmarkCommand follows a command of which nothing is pending.
func UnmarkCommand(ctx context.Context, host *remote.Host, commandID string) error {
	_, err := host.Run(ctx, remote.Command{Label: "remove the marks of the command", Script: `rm -f -- "$@"`, Args: []string{CommandMark, rebootMark + commandID}})
	return err
}

// ReadUnfinished names a reboot, job or process that an interrupted exec --rolling has left pending on the host,
// or a shutdown that has begun for any reason. Otherwise it returns "".
func ReadUnfinished(ctx context.Context, host *remote.Host) (string, error) {
	sections, err := query.All(ctx, host, remote.Command{
		Label: "look for an earlier command", Script: `section mark; if_exists cat "$1"`, Args: []string{CommandMark},
	})
	if err != nil {
		return "", err
	}
	lines := sections.Get("mark").Lines()
	if len(lines) == 0 {
		now, err := ReadAftermath(ctx, host, "none")
		return now.Pending(now), err
	}
	now, err := ReadAftermath(ctx, host, lines[0])
	return now.Pending(Aftermath{lines: lines[1:]}), err
}

// Stopping reports that the machine shuts down.
func (a Aftermath) Stopping() bool { return a.Pending(a) != "" }

// Pending names a reboot, systemd job, unit or process of the command that has not ended, or returns "".
// After a reboot, the jobs and units are those of the start.
func (a Aftermath) Pending(before Aftermath) string {
	for _, line := range a.lines {
		switch kind, name, _ := strings.Cut(line, " "); {
		case kind == "stopping":
			return "the host is shutting down"
		case kind == "delayed":
			return "the host shuts down when its programs are ready for that (systemd-inhibit --list)"
		case slices.Contains(before.lines, line):
		case kind == "scheduled":
			return "a shutdown or reboot is scheduled"
		case a.Rebooted:
		case kind == "asked":
			return "the command has asked for a reboot, which has not begun"
		case kind == "logind-silent":
			return "systemd-logind does not say whether a reboot has begun"
		case kind == "job":
			return "systemd is starting or stopping " + name
		case kind == "transient":
			return "the new unit " + name + " is active"
		case kind == "process":
			return "process " + name + ", which the command has started, is running"
		}
	}
	return ""
}
