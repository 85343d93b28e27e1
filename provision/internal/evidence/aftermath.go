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

// CommandMark is a file that has the ID of such a command. A reboot removes it.
const CommandMark = "/run/muster.exec"

// aftermathLimit ends the wait for a machine that hangs while it shuts down.
const aftermathLimit = 20 * time.Second

// aftermathScript prints one line for each thing that can still reboot the machine or restart a unit.
const aftermathScript = `[ "$(cat ` + CommandMark + ` 2>/dev/null)" = "$1" ] || echo rebooted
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
	lines    []string
}

// ReadAftermath needs root.
func ReadAftermath(ctx context.Context, host *remote.Host, commandID string) (a Aftermath, err error) {
	limit := host.Limit(aftermathLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	result, err := host.Run(ctx, remote.Command{Label: "look for a reboot or restart", Script: aftermathScript, Args: []string{commandID}})
	a.lines = strings.Split(strings.TrimSpace(result.Stdout), "\n")
	a.Rebooted = slices.Contains(a.lines, "rebooted")
	return a, err
}

// Stopping reports that the machine shuts down.
func (a Aftermath) Stopping() bool { return slices.Contains(a.lines, "stopping") }

// Pending names one problem that the command caused and that has not ended; empty once the cluster has recovered.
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
