package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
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

// diskHangs reports a disk operation of the member that is known not to end.
func (h *Host) diskHangs() bool {
	return h.Condition.Is(func(condition report.Condition) bool { return condition.DiskPending >= hangingDisk })
}

func hangingDisks(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		if condition, ok := h.Condition.Get(); ok && h.diskHangs() {
			f := HangingDisk(h.Name, h.DataDir, fmt.Sprint("a write has not ended for ", condition.DiskPending.Round(time.Second)))
			f.Warning = h.Serves() && !c.lacksQuorum()
			found = append(found, f)
		}
	}
	return found
}

// HangingDisk returns the finding about the disk of a directory.
func HangingDisk(name, dir, symptom string) Finding {
	next := onHost(name, "dmesg")
	return Finding{
		Where: name, Code: DiskHangs, Needs: Disk, Next: next, What: fmt.Sprintf("the disk of %s hangs: %s", dir, symptom),
		Remedy: "check the disk, its volume and whether the file system is frozen; for the messages of the kernel, " + next.run(),
	}
}

// syncTime returns the typical time of a recent sync. It returns false if that is unknown, or the disk hangs.
func (h host) syncTime() (_ time.Duration, measured bool) {
	const enoughSyncs = 5 // a single slow sync of an idle member is no finding
	condition, ok := h.Condition.Get()
	return condition.Sync, ok && condition.SyncSamples >= enoughSyncs && condition.Sync > 0 && !h.diskHangs()
}

// slowSyncOf describes the syncs of a member; empty unless they are slow.
func slowSyncOf(c *cluster, h host) string {
	own, measured := h.syncTime()
	if !measured {
		return ""
	}
	best, bestHost := own, h.Name
	for _, other := range c.hosts {
		if took, measured := other.syncTime(); measured && took < best {
			best, bestHost = took, other.Name
		}
	}
	text := fmt.Sprintf("an fsync takes %v", own.Round(time.Millisecond))
	switch {
	case own >= max(suspectSync, slowFactor*best):
		return fmt.Sprintf("%s, and %v on %s", text, best.Round(10*time.Microsecond), bestHost)
	case own >= slowSync:
		return text
	}
	return ""
}

func isStarved(c *cluster, h host) bool {
	waitsAsLong := h.Condition.Is(func(condition report.Condition) bool { return condition.ProcessorWait >= condition.Sync })
	return h.Metrics.Is(func(m Metrics) bool { return m.Starved }) || waitsAsLong && slowSyncOf(c, h) != ""
}

func slowDisks(c *cluster) (found Findings) {
	for _, h := range only(c.hosts, func(h host) bool { return slowSyncOf(c, h) != "" && !isStarved(c, h) }) {
		what := fmt.Sprintf("the disk of %s is slow: %s", h.DataDir, slowSyncOf(c, h))
		found = append(found, Finding{
			Where: h.Name, Code: SlowDisk, Warning: true, Needs: Disk, Next: Command{Verb: Doctor}, What: what,
			Remedy: "stop other work on that disk, or raise the I/O limit of its volume; muster doctor measures it",
		})
	}
	return found
}

func starvedMembers(c *cluster) (found Findings) {
	for _, h := range only(c.hosts, func(h host) bool { return isStarved(c, h) }) {
		next := onHost(h.Name, "top -b -n 1")
		found = append(found, Finding{
			Where: h.Name, Code: SlowProcessor, Warning: true, Needs: Inspection, Next: next,
			What:   "the member is slow, because it waits for a CPU",
			Remedy: "stop or limit the other programs on that host, or give it more CPUs; to see them, " + next.run(),
		})
	}
	return found
}

func (h host) lags() bool {
	return h.contact.heard && h.contact.lag >= longLag && !h.diskHangs()
}

func lagOf(h host) Finding {
	return Finding{
		Where: h.Name, Code: MemberLags, Needs: Inspection, Next: Command{Verb: Doctor},
		What:   fmt.Sprintf("the member is %v behind the leader", h.contact.lag.Round(time.Second)),
		Remedy: "unless it catches up after a start, run muster doctor to measure its disk and its network",
	}
}

// laggingMembers warns of members that serve all the same.
func laggingMembers(c *cluster) (found Findings) {
	for _, h := range only(c.hosts, host.lags) {
		f := lagOf(h)
		f.Warning = true
		found = append(found, f)
	}
	return found
}

func crashedMembers(c *cluster) (found Findings) {
	for _, h := range c.examined {
		log, ok := h.Log.Get()
		if !ok || !h.Serves() || log.Crash == "" && !log.Run.keepsCrashing() {
			continue
		}
		next := Command{Logs, h.Name}
		f := Finding{
			Where: h.Name, Code: MemberRestarted, Warning: true, Needs: Inspection, Next: next, Remedy: next.run(),
			What: fmt.Sprintf("%s was restarted within the last hour (%d in all): %s", h.Unit, h.Restarts, log.Crash),
		}
		if log.Run.wasKilled() {
			f.Remedy += ", and " + findKiller
		}
		if log.Run.keepsCrashing() {
			f.Remedy += crashesEnd
			f.Warning, f.What = false, "the member keeps crashing"+log.Run.endText()
			f.quote(log.Run.Quote)
		}
		found = append(found, f)
	}
	return found
}

// SlowQuorum is the wait for a majority from which writes count as slow.
const SlowQuorum = 400 * time.Millisecond

// slowWrites judges by the result, so it needs no cause.
func slowWrites(c *cluster) (found Findings) {
	var slow []host
	var waits []time.Duration
	for _, h := range c.hosts {
		if answer, ok := h.Member.Get(); ok && answer.QuorumTime >= SlowQuorum {
			slow, waits = append(slow, h), append(waits, answer.QuorumTime)
		}
	}
	if len(slow) == 0 {
		return nil
	}
	found = append(found, Finding{
		Where: Cluster, Code: SlowNetwork, Warning: true, Needs: Network, Next: Command{Verb: Doctor},
		What: fmt.Sprintf("writes through %s are slow: the answer of a majority takes %v or more",
			names(slow, ", "), slices.Min(waits).Round(10*time.Millisecond)),
		Remedy: "check the load and the network of the hosts; muster doctor measures the round trips between them",
	})
	return found
}

func frequentElections(c *cluster) (found Findings) {
	most := 0
	for _, h := range c.hosts {
		if condition, ok := h.Condition.Get(); ok {
			recent := only(condition.LeaderChanges, func(at time.Time) bool { return condition.Now.Sub(at) < ElectionWindow })
			most = max(most, len(recent))
		}
	}
	if most >= manyElections {
		found = append(found, Finding{
			Where: Cluster, Code: FrequentElections, Warning: true, Needs: Inspection, Next: Command{Verb: Doctor},
			What:   fmt.Sprintf("the leader has changed %d times in the last %.0f minutes", most, ElectionWindow.Minutes()),
			Remedy: "unless members were restarted, run muster doctor to measure the disks and the network",
		})
	}
	return found
}

func settingsDrift(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		settings, ok := h.Settings.Get()
		// A second manifest is the cause then, and has its own finding.
		hasSecondManifest := h.Environment.Is(func(e HostEnvironment) bool { return len(e.Manifests) > 0 })
		if !ok || len(settings.Differences) == 0 || hasSecondManifest {
			continue
		}
		differences := strings.Join(settings.Differences, "; ")
		f := Finding{
			Where: h.Name, Code: SettingsDiffer, Warning: true, Next: Command{Verb: Plan},
			What:   "the settings in effect differ from the inventory: " + differences,
			Remedy: "if the inventory is current, run muster plan to see what apply would change",
		}
		if file := settings.DropIn; file != "" {
			f.What, f.Needs = "the drop-in "+file+" overrides the inventory: "+differences, Inventory
			f.Remedy = "enter the settings that you want to keep in the inventory, delete that file, and run muster apply"
		}
		found = append(found, f)
	}
	return found
}

// SlowFsync judges a measurement of the disk of a directory. figure says which time of the measurement took is, if not the mean.
func SlowFsync(name, dir string, took time.Duration, figure string) (_ Finding, isSlow bool) {
	const unit = 100 * time.Microsecond
	shown := (took + unit - 1).Truncate(unit) // up, so that it does not read "10ms, more than 10ms"
	return Finding{
		Where: name, Code: SlowDisk, Warning: true, Needs: Disk,
		What:   fmt.Sprintf("fsync on the disk of %s takes %v%s, more than %v", dir, shown, figure, SyncTarget),
		Remedy: "remove other load from this disk, or put the data on a dedicated SSD (server.dataDir); every write waits for fsync",
	}, took > SyncTarget
}
