package diagnosis

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize"
)

// alarmed returns the IDs of the members with an alarm.
func (d *diagnosis) alarmed(kind string) []string {
	var ids []string
	for _, h := range d.hosts {
		for _, alarm := range h.Member.Alarms {
			if alarm.Type == kind && !slices.Contains(ids, alarm.MemberID) {
				ids = append(ids, alarm.MemberID)
			}
		}
	}
	return ids
}

// hostOf returns the name of the host of a member, or Cluster if no host has it.
func (d *diagnosis) hostOf(id string) string {
	if hosts := d.only(func(h host) bool { return h.Member.ID == id || h.MemberID == id }); len(hosts) > 0 {
		return hosts[0].Name
	}
	return Cluster
}

func (d *diagnosis) hasWrongData(h host) bool {
	_, found := d.found.With(DataDiffers).About(h.Name)
	return found
}

func isSeal(memberID string) bool { return memberID == strconv.FormatUint(SealID, 16) }

// sealed reports the block of writes that a command has left. An interrupted adoption ends its own.
func (d *diagnosis) sealed() {
	if !d.isSealed() {
		return
	}
	d.add(Finding{
		Where: Cluster, Code: WritesBlocked, Needs: Inspection, Next: disarm,
		What:   "writes are blocked: recover, reset or a change of the server has raised the alarm CORRUPT for that, and has not ended",
		Remedy: "unless that command still runs, repeat it; to allow writes without it, " + disarm.run(),
	})
}

// wrongData finds members whose keys differ although their history is the same.
func (d *diagnosis) wrongData() {
	for _, id := range slices.DeleteFunc(d.alarmed("CORRUPT"), isSeal) {
		f := Finding{Where: d.hostOf(id), Code: DataDiffers, What: "alarm CORRUPT: the data of this member differs from that of the others, and all writes are refused"}
		f.Next = Command{Replace, f.Where}
		f.Remedy = f.Next.run()
		if f.Where == Cluster {
			f.What, f.Next, f.Needs = fmt.Sprintf("alarm CORRUPT about member %s, which no host has; all writes are refused", id), disarm, Inspection
			f.Remedy = "if no other finding reports different data, run " + disarm.String()
		}
		d.add(f)
	}
	d.damagedValues()
	if !d.refusedStarts() {
		d.differentKeys()
	}
	for _, h := range d.only(func(h host) bool { return h.Member.HashError != "" && !h.Member.Denied }) {
		d.add(Finding{
			Where: h.Name, Code: NotCompared, Needs: Inspection, Next: status,
			What: "the keys of this member could not be compared with those of the others: " + h.Member.HashError, Remedy: status.run() + " again",
		})
	}
}

// damagedValues finds the members that still run although they have read a wrong value.
func (d *diagnosis) damagedValues() {
	sound := d.only(func(h host) bool { return h.Member.Serves && h.Member.Damage == "" })
	for _, h := range d.only(func(h host) bool { return h.Member.Damage != "" && !d.hasWrongData(h) }) {
		f := Finding{Where: h.Name, Code: DataDiffers, What: h.Member.Damage, Next: Command{Replace, h.Name}}
		if f.Remedy = f.Next.run(); len(sound) <= len(d.Voters)/2 {
			f.Next, f.Needs = status, Inspection
			f.Remedy = "no majority of sound members can replace it: bring the other members back, or write that key again and compact the history, or restore a backup"
		}
		d.add(f)
	}
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

func (d *diagnosis) noSpace() {
	ids := d.alarmed("NOSPACE")
	if len(ids) == 0 {
		return
	}
	f := Finding{Where: d.hostOf(ids[0]), Code: NoSpace, Next: disarm, What: "alarm NOSPACE: writes are refused"}
	full := d.only(func(h host) bool { return h.Member.isFullWith(h.Member.Counted()) })
	switch {
	case len(full) > 0 && d.defragHelps(full[0].Member):
		m := full[0].Member
		f.What += fmt.Sprintf(", because etcd's file has %s of its quota of %s, and keeps the space of deleted data", size(m.FileSize), size(m.Quota))
		f.Next, f.Remedy = defrag, defragment+"; then "+disarm.run()
	case len(full) > 0:
		m := full[0].Member
		f.What += fmt.Sprintf(", because the database has %s of its quota of %s", size(m.Counted()), size(m.Quota)) + d.consumer()
		f.Needs = Quota
		f.Remedy = d.freeQuota(m) + "; if the alarm remains, run " + disarm.String()
	case d.has(DiskFull):
		f.What, f.Needs, f.Remedy = f.What+", because disks are almost full", DiskSpace, "free disk space; if the alarm remains, run "+disarm.String()
	default:
		f.What, f.Remedy = f.What+", although there is space again", disarm.run()
	}
	d.add(f)
}

// Counted returns the bytes that the server compares with its quota.
func (m Member) Counted() int64 { return max(m.InUse, m.FileSize) }

// isFullWith allows for a request of 1.5 MiB: the alarm is raised for the one that does not fit.
func (m Member) isFullWith(bytes int64) bool {
	return m.Quota > 0 && bytes > m.Quota-max(m.Quota/20, min(2<<20, m.Quota/2))
}

// defragHelps reports that an etcd has enough room without the free pages of its file.
func (d *diagnosis) defragHelps(m Member) bool {
	needed := m.InUse
	if d.Largest != nil { // etcd counts the pages that a compaction has freed only after further writes
		const overhead = 4
		needed = min(needed, overhead*d.Largest.StoreBytes)
	}
	return m.FileSize > 0 && needed*100 < m.Quota*quotaWarning && !m.isFullWith(needed)
}

var defragment = defrag.run() + ", which pauses one member at a time"

// consumer continues the description of a full quota.
func (d *diagnosis) consumer() string {
	c := d.Largest
	if d.CountTimedOut {
		return "; counting its keys took too long, but muster top shows what fills it"
	}
	if c == nil {
		return "; muster top shows what fills it"
	}
	return fmt.Sprintf("; the largest consumer is %s, with %s live and %s in old versions (muster top shows more)", c.Name, size(c.LiveBytes), size(c.OldBytes))
}

// quotaWarning is the percentage of the quota from which there is a warning, as in the alert
// MusterDatabaseAlmostFull.
const quotaWarning = 80

// quotaAlmostFull warns once, because all members have the same data.
func (d *diagnosis) quotaAlmostFull() {
	full := d.only(func(h host) bool { m := h.Member; return m.Quota > 0 && m.Counted()*100/m.Quota >= quotaWarning })
	if len(full) == 0 {
		return
	}
	m := full[0].Member
	d.add(Finding{
		Where: Cluster, Code: QuotaAlmostFull, Needs: Quota, Next: status, Warning: true, Remedy: d.freeQuota(m),
		What: fmt.Sprintf("the database uses %d%% of its quota (%s of %s); writes that would exceed it are refused", m.Counted()*100/m.Quota, size(m.Counted()), size(m.Quota)) + d.consumer(),
	})
}
