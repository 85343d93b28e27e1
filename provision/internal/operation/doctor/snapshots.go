package doctor

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/inventory/calendar"
	"muster/provision/remote"
)

// snapshotGrace covers the timeout of the backup unit, and a change to winter time.
const snapshotGrace = 2 * time.Hour

// snapshotTimesScript prints lines "KIND SECONDS", by the clock of the host. Arguments: directory,
// cluster, backup units.
const snapshotTimesScript = `for file in "$1/$2"-????????T??????Z-r*.db "$1/$2"-????????T??????Z-r*.db.age; do
	[ ! -s "$file" ] || stat -c 'saved %Y' -- "$file" || true
done
shift 2
echo "now $(date +%s)"
stat -c 'scheduled %Y' -- "$@"`

// scheduledSnapshots finds a host that lacks a snapshot which was due after its backup units were written.
func (d *doctor) scheduledSnapshots(ctx context.Context, h *engine.Host) {
	if h.Want.Backup == nil || planning.BackupStale(h.Want.Paths, h.Want.Backup, h.Facts) { // installed reports that
		return
	}
	b, unit := d.run.Cluster.Backup, h.Want.Paths.BackupService
	gap := calendar.MaxGap(b.Schedule)
	if gap == 0 {
		d.warn(diagnosis.NotChecked, h.Name, fmt.Sprintf("cannot tell when a snapshot is overdue with the schedule %q", b.Schedule), "check the age of the files in "+b.Directory)
		return
	}
	args := []string{b.Directory, d.run.Cluster.Name}
	for _, file := range h.Want.Backup.Files {
		args = append(args, file.Path)
	}
	result, err := h.Remote.Run(ctx, remote.Command{Label: "list the scheduled snapshots", Script: snapshotTimesScript, Args: args})
	if err != nil {
		d.findError(diagnosis.NotChecked, h.Name, "cannot check the scheduled snapshots: ", err)
		return
	}
	latest := latestTimes(result.Stdout)
	due := latest["now"].Add(-gap - snapshotGrace)
	if latest["scheduled"].After(due) || latest["saved"].After(due) {
		return
	}
	fix := fmt.Sprintf("run muster exec %s -- systemctl restart %s", h.Name, unit) // start would wait for the retry of a failed one
	if saved, found := latest["saved"]; found {
		d.find(diagnosis.SnapshotOld, h.Name, fmt.Sprintf("the newest snapshot in %s is from %s, but the schedule is %q", b.Directory, saved.Format(time.RFC3339), b.Schedule), fix)
		return
	}
	d.find(diagnosis.SnapshotMissing, h.Name, fmt.Sprintf("%s has no snapshot, but the schedule has been %q since %s", b.Directory, b.Schedule, latest["scheduled"].Format(time.RFC3339)), fix)
}

// latestTimes returns the latest time of each kind in the output of snapshotTimesScript.
func latestTimes(output string) map[string]time.Time {
	latest := map[string]time.Time{}
	for line := range strings.SplitSeq(output, "\n") {
		kind, text, _ := strings.Cut(line, " ")
		if seconds, err := strconv.ParseInt(text, 10, 64); err == nil && seconds > latest[kind].Unix() {
			latest[kind] = time.Unix(seconds, 0)
		}
	}
	return latest
}
