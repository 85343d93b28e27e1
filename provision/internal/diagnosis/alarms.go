package diagnosis

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize"
)

// alarmed returns the IDs of the members with an alarm.
func (c *cluster) alarmed(kind string) []string {
	var ids []string
	for _, h := range c.hosts {
		for _, alarm := range h.Alarms() {
			if alarm.Type == kind && !slices.Contains(ids, alarm.MemberID) {
				ids = append(ids, alarm.MemberID)
			}
		}
	}
	return ids
}

// hostOf returns the name of the host of a member, or Cluster if no host has it.
func hostOf(c *cluster, id string) string {
	for _, h := range c.hosts {
		if h.AnsweredID() == id || h.Facts.Is(func(f Facts) bool { return f.MemberID == id }) {
			return h.Name
		}
	}
	return Cluster
}

func isSeal(memberID string) bool { return memberID == strconv.FormatUint(SealID, 16) }

// blockedWrites reports the block of writes that a command has left. An interrupted adoption ends its own.
func blockedWrites(c *cluster) (found Findings) {
	if !isSealed(c) {
		return found
	}
	found = append(found, Finding{
		Where: Cluster, Code: WritesBlocked, Needs: Inspection, Next: disarm,
		What:   "writes are blocked: recover, reset or a migration to another server has raised the alarm CORRUPT for that, and has not ended",
		Remedy: "unless that command still runs, repeat it; to allow writes without it, " + disarm.run(),
	})
	return found
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

// database is that of a member, with its revision.
type database struct {
	Database
	revision int64
}

// databases returns those of the members that have answered.
func databases(c *cluster) (all []database) {
	for _, h := range c.hosts {
		if db, known := h.Database(); known {
			all = append(all, database{db, h.Revision()})
		}
	}
	return all
}

func noSpace(c *cluster) Findings {
	ids := c.alarmed("NOSPACE")
	if len(ids) == 0 {
		return nil
	}
	f := Finding{Where: hostOf(c, ids[0]), Code: NoSpace, Next: disarm, What: "alarm NOSPACE: writes are refused"}
	full := only(databases(c), func(db database) bool { return db.isFullWith(db.Counted()) })
	switch {
	case len(full) > 0 && defragHelps(c, full[0]):
		f.What += fmt.Sprintf(", because etcd's file has %s of its quota of %s, and keeps the space of deleted data",
			size(full[0].FileSize), size(full[0].Quota))
		f.Next, f.Remedy = defrag, defragment+"; then "+disarm.run()
	case len(full) > 0:
		f.What += fmt.Sprintf(", because the database has %s of its quota of %s", size(full[0].Counted()), size(full[0].Quota))
		f.What += describeConsumer(c)
		f.Needs, f.Remedy = Quota, freeQuota(c, full[0])+"; if the alarm remains, run "+disarm.String()
	case len(fullDisks(c)) > 0:
		f.What += ", because disks are almost full"
		f.Needs, f.Remedy = DiskSpace, "free disk space; if the alarm remains, run "+disarm.String()
	default:
		f.What += ", although there is space again"
		f.Remedy = disarm.run()
	}
	return Findings{f}
}

// isFullWith allows for a request of 1.5 MiB: the alarm is raised for the one that does not fit.
func (db Database) isFullWith(bytes int64) bool {
	return db.Quota > 0 && bytes > db.Quota-max(db.Quota/20, min(2<<20, db.Quota/2))
}

// defragHelps reports that an etcd has enough room without the free pages of its file.
func defragHelps(c *cluster, db database) bool {
	needed := db.InUse
	if largest, ok := c.Largest.Get(); ok { // etcd counts the pages that a compaction has freed only after further writes
		const overhead = 4
		needed = min(needed, overhead*largest.StoreBytes)
	}
	return db.FileSize > 0 && needed*100 < db.Quota*quotaWarning && !db.isFullWith(needed)
}

var defragment = defrag.run() + ", which pauses one member at a time"

// describeConsumer continues the description of a full quota.
func describeConsumer(c *cluster) string {
	largest, ok := c.Largest.Get()
	switch {
	case c.Largest.FailedFor(TimedOut):
		return "; counting its keys took too long, but muster top shows what fills it"
	case !ok:
		return "; muster top shows what fills it"
	}
	return fmt.Sprintf("; the largest consumer is %s, with %s live and %s in old versions (muster top shows more)",
		largest.Name, size(largest.LiveBytes), size(largest.OldBytes))
}

// quotaWarning is the percentage of the quota from which there is a warning, as in the alert
// MusterDatabaseAlmostFull.
const quotaWarning = 80

// quotaAlmostFull warns once, because all members have the same data.
func quotaAlmostFull(c *cluster) Findings {
	full := only(databases(c), func(db database) bool { return db.Quota > 0 && db.Counted()*100/db.Quota >= quotaWarning })
	if len(full) == 0 {
		return nil
	}
	db := full[0]
	return Findings{{
		Where: Cluster, Code: QuotaAlmostFull, Needs: Quota, Next: status, Warning: true, Remedy: freeQuota(c, db),
		What: fmt.Sprintf("the database uses %d%% of its quota (%s of %s); writes that would exceed it are refused",
			db.Counted()*100/db.Quota, size(db.Counted()), size(db.Quota)) + describeConsumer(c),
	}}
}
