package evidence

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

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

// rebootFunctions create that file.
const rebootFunctions = `muster_call() {
	case " $* " in
	" shutdown "* | *" reboot "* | *" kexec "*) touch "` + rebootMark + `$` + CommandVariable + `" 2>/dev/null || true ;;
	esac
	(unset -f "$1"; "$@")
}
if command -v reboot >/dev/null; then reboot() { muster_call reboot "$@"; }; fi
if command -v shutdown >/dev/null; then shutdown() { muster_call shutdown "$@"; }; fi
if command -v systemctl >/dev/null; then systemctl() { muster_call systemctl "$@"; }; fi
`

// CommandPrelude returns the lines that precede an operator's command.
func CommandPrelude(commandID string) string {
	return "export " + CommandVariable + "=" + commandID + "\n" + rebootFunctions
}

// aftermathLimit ends the wait for a machine that hangs while it shuts down.
const aftermathLimit = 20 * time.Second

// aftermathScript prints one line for each thing that can still reboot the machine or restart a unit.
const aftermathScript = `[ "$(head -n 1 ` + CommandMark + ` 2>/dev/null)" = "$1" ] || echo rebooted
[ ! -e "` + rebootMark + `$1" ] || echo asked
[ "$(systemctl is-system-running 2>/dev/null)" != stopping ] || echo stopping
[ ! -e /run/systemd/shutdown/scheduled ] || echo "scheduled $(grep '^USEC=' /run/systemd/shutdown/scheduled)"
systemctl list-jobs --no-legend 2>/dev/null | while read -r id unit _; do
	case $id in [0-9]*) echo "job $unit" ;; esac
done
for unit in /run/systemd/transient/*.timer /run/systemd/transient/*.service; do
	if [ -e "$unit" ] && systemctl is-active "${unit##*/}" >/dev/null; then echo "transient ${unit##*/}"; fi
done
for file in $(grep -lsF -e "` + CommandVariable + `=$1" /proc/[0-9]*/environ 2>/dev/null); do
	file=${file%/*}
	echo "process ${file##*/}"
done
true`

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
	result, err := host.Run(ctx, remote.Command{Label: "look for a reboot or restart", Script: aftermathScript, Args: []string{commandID}})
	a.lines = strings.Split(strings.TrimSpace(result.Stdout), "\n")
	a.Rebooted, a.AskedForReboot = slices.Contains(a.lines, "rebooted"), slices.Contains(a.lines, "asked")
	return a, err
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

// ReadUnfinished names a reboot, job or process that an interrupted exec --rolling has left pending on the host, or returns "".
func ReadUnfinished(ctx context.Context, host *remote.Host) (string, error) {
	result, err := host.Run(ctx, remote.Command{Label: "look for an earlier command", Script: `[ ! -e "$1" ] || cat "$1"`, Args: []string{CommandMark}})
	if err != nil || result.Stdout == "" {
		return "", err
	}
	lines := strings.Split(result.Stdout, "\n")
	now, err := ReadAftermath(ctx, host, lines[0])
	return now.Pending(Aftermath{lines: lines[1:]}), err
}

// Stopping reports that the machine shuts down.
func (a Aftermath) Stopping() bool { return slices.Contains(a.lines, "stopping") }

// Pending names a reboot, systemd job, unit or process of the command that has not ended, or returns "".
// After a reboot, the jobs and units are those of the start.
func (a Aftermath) Pending(before Aftermath) string {
	for _, line := range a.lines {
		switch kind, name, _ := strings.Cut(line, " "); {
		case kind == "stopping":
			return "the host is shutting down"
		case slices.Contains(before.lines, line):
		case kind == "scheduled":
			return "a shutdown or reboot is scheduled"
		case a.Rebooted:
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
