package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// hangingDisk is above the default election timeout, and above the pauses of a busy disk.
	hangingDisk = 3 * time.Second
	// A sync is slow from slowSync on, or from suspectSync on if another member is slowFactor times faster.
	slowSync, suspectSync, slowFactor = 100 * time.Millisecond, 25 * time.Millisecond, 10
	longLag                           = 5 * time.Second
	// ElectionWindow and manyElections are those of etcd's alert on changes of the leader.
	ElectionWindow, manyElections = 15 * time.Minute, 4
)

func (d *diagnosis) hangingDisks() {
	for _, h := range d.only(func(h host) bool { return h.Member.Pending >= hangingDisk }) {
		next := onHost(h, "dmesg")
		d.add(Finding{
			Where: h.Name, Code: DiskHangs, Needs: Disk, Next: next, Warning: h.Member.Serves && !d.lacksQuorum(),
			What:   fmt.Sprintf("the disk of %s hangs: a write has not ended for %v", h.DataDir, h.Member.Pending.Round(time.Second)),
			Remedy: "check the disk, its volume and whether the file system is frozen; for the messages of the kernel, " + next.run(),
		})
	}
}

// slowSyncOf describes the syncs of a member; empty unless they are slow.
func (d *diagnosis) slowSyncOf(h host) string {
	measured := func(h host) bool { return h.Member.Sync > 0 && h.Member.Pending < hangingDisk }
	if !measured(h) {
		return ""
	}
	fastest := slices.MinFunc(d.only(measured), func(a, b host) int { return cmp.Compare(a.Member.Sync, b.Member.Sync) })
	text := fmt.Sprintf("an fsync takes %v", h.Member.Sync.Round(time.Millisecond))
	switch {
	case h.Member.Sync >= max(suspectSync, slowFactor*fastest.Member.Sync):
		return fmt.Sprintf("%s, and %v on %s", text, fastest.Member.Sync.Round(10*time.Microsecond), fastest.Name)
	case h.Member.Sync >= slowSync:
		return text
	}
	return ""
}

func (d *diagnosis) isStarved(h host) bool {
	waitsExplainSyncs := d.slowSyncOf(h) != "" && h.Member.ProcessorWait >= h.Member.Sync
	return h.Member.Starved || waitsExplainSyncs
}

func (d *diagnosis) slowDisks() {
	for _, h := range d.only(func(h host) bool { return d.slowSyncOf(h) != "" && !d.isStarved(h) }) {
		what := fmt.Sprintf("the disk of %s is slow: %s", h.DataDir, d.slowSyncOf(h))
		d.add(Finding{
			Where: h.Name, Code: SlowDisk, Warning: true, Needs: Disk, Next: Command{Verb: Doctor}, What: what,
			Remedy: "stop other work on that disk, or raise the I/O limit of its volume; muster doctor measures it",
		})
	}
}

func (d *diagnosis) starved() {
	for _, h := range d.only(d.isStarved) {
		next := onHost(h, "top -b -n 1")
		d.add(Finding{
			Where: h.Name, Code: SlowProcessor, Warning: true, Needs: Inspection, Next: next,
			What:   "the member is slow, because it waits for a CPU",
			Remedy: "stop or limit the other programs on that host, or give it more CPUs; to see them, " + next.run(),
		})
	}
}

func (h host) lags() bool {
	return h.Member.Heard && h.Member.Lag >= longLag && h.Member.Pending < hangingDisk
}

func lagOf(h host) Finding {
	return Finding{
		Where: h.Name, Code: MemberLags, Needs: Inspection, Next: Command{Verb: Doctor},
		What:   fmt.Sprintf("the member is %v behind the leader", h.Member.Lag.Round(time.Second)),
		Remedy: "unless it catches up after a start, run muster doctor to measure its disk and its network",
	}
}

// lagging warns of the members that failing has not reported for their lag.
func (d *diagnosis) lagging() {
	for _, h := range d.only(host.lags) {
		if _, reported := d.found.With(MemberLags).About(h.Name); !reported {
			f := lagOf(h)
			f.Warning = true
			d.add(f)
		}
	}
}

func (d *diagnosis) crashes() {
	for _, h := range d.only(func(h host) bool { return (h.Crash != "" || h.Run.keepsCrashing()) && h.Member.Serves }) {
		next := Command{Logs, h.Name}
		f := Finding{
			Where: h.Name, Code: MemberRestarted, Warning: true, Needs: Inspection, Next: next, Remedy: next.run(),
			What: fmt.Sprintf("%s was restarted within the last hour (%d in all): %s", h.Unit, h.Restarts, h.Crash),
		}
		if h.Run.wasKilled() {
			f.Remedy += ", and " + findKiller
		}
		if h.Run.keepsCrashing() {
			f.Remedy += crashesEnd
			f.Warning, f.What = false, "the member keeps crashing"+h.Run.endText()
			f.quote(h.Run.Quote)
		}
		d.add(f)
	}
}

// SlowQuorum is the wait for a majority from which writes count as slow.
const SlowQuorum = 400 * time.Millisecond

// slowWrites judges by the result, so it needs no cause.
func (d *diagnosis) slowWrites() {
	slow := d.only(func(h host) bool { return h.Member.QuorumTime >= SlowQuorum })
	if len(slow) == 0 {
		return
	}
	best := slices.MinFunc(slow, func(a, b host) int { return cmp.Compare(a.Member.QuorumTime, b.Member.QuorumTime) })
	d.add(Finding{
		Where: Cluster, Code: SlowNetwork, Warning: true, Needs: Network, Next: Command{Verb: Doctor},
		What: fmt.Sprintf("writes through %s are slow: the answer of a majority takes %v or more",
			names(slow, ", "), best.Member.QuorumTime.Round(10*time.Millisecond)),
		Remedy: "check the load and the network of the hosts; muster doctor measures the round trips between them",
	})
}

func (d *diagnosis) elections() {
	most := 0
	for _, h := range d.hosts {
		most = max(most, h.Member.Elections)
	}
	if most >= manyElections {
		d.add(Finding{
			Where: Cluster, Code: FrequentElections, Warning: true, Needs: Inspection, Next: Command{Verb: Doctor},
			What:   fmt.Sprintf("the leader has changed %d times in the last %.0f minutes", most, ElectionWindow.Minutes()),
			Remedy: "unless members were restarted, run muster doctor to measure the disks and the network",
		})
	}
}

func (d *diagnosis) settings() {
	for _, h := range d.only(func(h host) bool { return len(h.Settings.Differences) > 0 && len(h.Surroundings.Manifests) == 0 }) {
		differences := strings.Join(h.Settings.Differences, "; ")
		f := Finding{
			Where: h.Name, Code: SettingsDiffer, Warning: true, Next: Command{Verb: Plan},
			What:   "the settings in effect differ from the inventory: " + differences,
			Remedy: "if the inventory is current, run muster plan to see what apply would change",
		}
		if file := h.Settings.DropIn; file != "" {
			f.What, f.Needs = "the drop-in "+file+" overrides the inventory: "+differences, Inventory
			f.Remedy = "enter the settings that you want to keep in the inventory, delete that file, and run muster apply"
		}
		d.add(f)
	}
}
