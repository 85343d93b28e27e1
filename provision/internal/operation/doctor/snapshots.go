package doctor

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/provision/internal/catalog"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/host/query"
	"muster/provision/inventory/calendar"
	"muster/provision/remote"
)

// snapshotGrace covers the timeout of the backup unit, and a change to winter time.
const snapshotGrace = 2 * time.Hour

// scheduledSnapshots finds a host that lacks a snapshot which was due after its backup units were written.
func (d *doctor) scheduledSnapshots(ctx context.Context, h *engine.Host) {
	if h.Want.Backup == nil || planning.BackupStale(h.Want.Paths, h.Want.Backup, h.Facts) { // installed reports that
		return
	}
	b, unit := d.run.Cluster.Backup, h.Want.Paths.BackupService
	gap := calendar.MaxGap(b.Schedule)
	if gap == 0 {
		d.warn(diagnosis.NotChecked, h.Name, fmt.Sprintf("cannot tell when a snapshot is overdue with the schedule %q", b.Schedule),
			"check the age of the files in "+b.Directory)
		return
	}
	saved, unread := lastWritten(d.status.Catalog(), h.Name)
	now, scheduled, err := scheduleTimes(ctx, h)
	if err := cmp.Or(unread, err); err != nil {
		d.findError(diagnosis.NotChecked, h.Name, "cannot check the scheduled snapshots: ", err)
		return
	}
	fix := fmt.Sprintf("run muster exec %s -- systemctl restart %s", h.Name, unit) // start would wait for the retry of a failed one
	switch due := now.Add(-gap - snapshotGrace); {
	case scheduled.After(due) || saved.After(due):
	case saved.IsZero():
		what := fmt.Sprintf("%s has no snapshot, but the schedule has been %q since %s", b.Directory, b.Schedule, scheduled.Format(time.RFC3339))
		d.find(diagnosis.SnapshotMissing, h.Name, what, fix)
	default:
		what := fmt.Sprintf("the newest snapshot in %s is from %s, but the schedule is %q", b.Directory, saved.Format(time.RFC3339), b.Schedule)
		d.find(diagnosis.SnapshotOld, h.Name, what, fix)
	}
}

// lastWritten also counts the snapshots from before a restore, because they show that the timer works.
func lastWritten(all catalog.Catalog, host string) (last time.Time, err error) {
	place := catalog.Place{Kind: catalog.Host, Name: host}
	for _, e := range all.Entries {
		if e.Place == place && !e.Automatic && e.Written.After(last) {
			last = e.Written
		}
	}
	return last, all.Err(place)
}

// scheduleTimes returns the time of a host, and when its backup units were last written.
func scheduleTimes(ctx context.Context, h *engine.Host) (now, scheduled time.Time, err error) {
	read := remote.Command{Label: "read the age of the backup units", Script: `section times; must date +%s; must stat -c %Y -- "$@"`}
	for _, file := range h.Want.Backup.Files {
		read.Args = append(read.Args, file.Path)
	}
	sections, err := query.All(ctx, h.Remote, read)
	for i, text := range strings.Fields(sections.Get("times").Output) {
		seconds, _ := strconv.ParseInt(text, 10, 64)
		if at := time.Unix(seconds, 0); i == 0 {
			now = at
		} else if at.After(scheduled) {
			scheduled = at
		}
	}
	return now, scheduled, err
}
