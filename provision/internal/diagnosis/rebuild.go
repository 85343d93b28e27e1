package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"muster/provision/shellword"
)

// needsRebuild adds a finding, and returns true, if only recover or restore can help.
func (d *diagnosis) needsRebuild() bool {
	before := len(d.found)
	if serving := d.serving(); len(serving) > 0 {
		d.histories(serving)
	} else {
		d.majority()
	}
	return len(d.found) > before
}

// majority finds out whether a cluster that does not serve can get a majority again.
func (d *diagnosis) majority() {
	votes := func(h host) bool { _, listed := d.voter(h); return listed }
	copies := d.only(func(h host) bool { return h.data.state == intact || h.data.state == diverged || h.data.clone })
	away := d.only(func(h host) bool { return h.data.state == unknown && votes(h) })
	usable := d.only(func(h host) bool { return h.data.state == intact && votes(h) })
	// Members tell each other of a new address through the log, which needs a majority.
	inPlace := slices.DeleteFunc(slices.Clone(usable), func(h host) bool { return d.moved(h) && len(d.Voters) > 1 })
	need := len(d.Voters)/2 + 1
	verified := d.Workstation.ClusterID != "" || len(d.only(func(h host) bool { return h.ClusterID != "" })) > 0
	certain := d.Listed || len(d.only(func(h host) bool { return h.data.lost() })) > 0
	switch {
	case !verified || len(inPlace) >= need && !d.split(inPlace):
	case len(inPlace)+len(away) >= need && len(away) > 0:
		d.add(Finding{
			Where: Cluster, Code: MajorityLost, Needs: Machine, Next: status,
			What: fmt.Sprintf("%d of %d members are available, and %d are needed", len(inPlace), len(d.Voters), need),
			Remedy: fmt.Sprintf("bring %s back, which loses nothing; for machines that are lost for good, enter new ones in the inventory and run %s",
				names(away, ", "), map[bool]string{true: "muster recover", false: "muster restore"}[len(copies) > 0]),
		})
	case len(usable) >= need && len(inPlace) < need:
		d.addRecovery(Finding{
			Where: Cluster, Code: AddressChanged, Blocks: d.Listed, Next: recoverBest,
			What:   "a majority of the members has new addresses, so they cannot find each other",
			Remedy: "run muster recover: it builds the cluster at the new addresses from the data of its members",
		})
	case len(copies) > 0:
		what := fmt.Sprintf("only %d of %d members have the data of the cluster, and %d are needed", len(usable), len(d.Voters), need)
		if len(usable) >= need {
			what = "the members have different histories, and neither side has a majority"
		}
		d.addRecovery(Finding{
			Where: Cluster, Code: MajorityLost, Blocks: certain, Next: recoverBest, What: what + d.losses(),
			Remedy: "run muster recover: it builds the cluster again from the data on " + names(copies, ", "),
		})
	case len(away) == 0:
		f := Finding{Where: Cluster, Code: DataLost, Blocks: certain, What: "no host has usable data of the cluster" + d.losses()}
		if d.Backup != nil && d.Backup.Empty {
			f.What += "; the continuous backup has no state that can be restored"
		}
		f.Next, f.Needs = d.restoreCommand()
		f.Remedy = "run " + f.Next + " with the last backup"
		if f.Needs == Snapshot && len(d.only(func(h host) bool { return h.HasData })) > 0 {
			f.Remedy += "; if there is none, muster recover saves what can still be read"
		}
		if d.Backup != nil && d.Backup.ReadError != "" {
			f.What += "; the continuous backup cannot be read: " + d.Backup.ReadError
			f.Needs, f.Remedy = BackupStore, "check the backup store, then run "+f.Next+"; if the store is lost, pass a snapshot file"
		}
		d.add(f)
	}
}

const recoverBest = "muster recover"

// addRecovery adds a finding that leads to a recovery from the best copy. That copy may lack writes
// which the continuous backup has, and recover can tell only if it can read the store.
func (d *diagnosis) addRecovery(f Finding) {
	if d.Backup != nil && d.Backup.ReadError != "" {
		f.What += "; the continuous backup cannot be read: " + d.Backup.ReadError
		f.Needs, f.Remedy = BackupStore, "check the backup store first, which may have newer writes than the members; when it answers, or if it is lost, "+f.Remedy
	}
	d.add(f)
}

// DependOnBackup reports whether the findings change with what the continuous backup has, while no
// member serves that could tell.
func (all Findings) DependOnBackup() bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Code == DataLost || f.Next == recoverBest })
}

// split reports whether members that refuse each other leave no majority.
func (d *diagnosis) split(usable []host) bool {
	for _, h := range usable {
		if len(h.Member.Conflicts) == 0 || len(usable)-len(h.Member.Conflicts) > len(d.Voters)/2 {
			return false
		}
	}
	return true
}

// losses says what has happened to the data of the hosts, as the end of a sentence.
func (d *diagnosis) losses() (text string) {
	for _, h := range d.only(func(h host) bool { return h.data.lost() }) {
		text += "; " + h.Name + ": " + h.data.cause
	}
	return text
}

func (d *diagnosis) restoreCommand() (string, Need) {
	switch {
	case d.Backup != nil && !d.Backup.Empty:
		return "muster restore", ""
	case d.Workstation.Snapshot != "":
		return "muster restore " + shellword.Quote(d.Workstation.Snapshot), ""
	}
	return "muster restore FILE", Snapshot
}

func recoverFrom(h host) string { return "muster recover --from " + h.Name }

// histories finds writes that a serving cluster has lost. Clients may have seen their revisions,
// so the cluster is rebuilt at a higher one, whichever data is kept.
func (d *diagnosis) histories(serving []host) {
	live := slices.MaxFunc(serving, func(a, b host) int { return cmp.Compare(a.Member.Revision, b.Member.Revision) })
	ahead := d.only(func(h host) bool {
		f := h.data.fork
		return f != nil && (f.CommonRevision == 0 || f.Own.Revision > f.CommonRevision)
	})
	other := slices.IndexFunc(serving, func(h host) bool {
		return h.Member.ClusterID != live.Member.ClusterID || slices.Contains(live.Member.Conflicts, h.Member.ID) ||
			h.Member.History != "" && live.Member.History != "" && h.Member.History != live.Member.History
	})
	seen := d.Workstation
	sameHistory := seen.ClusterID == live.Member.ClusterID && seen.History == live.Member.History
	switch {
	case len(ahead) > 0:
		d.forked(slices.MaxFunc(ahead, func(a, b host) int { return cmp.Compare(a.data.fork.Own.Revision, b.data.fork.Own.Revision) }), live)
	case other >= 0:
		d.add(Finding{
			Where: Cluster, Code: HistoryDiffers, Needs: Choice, Next: recoverFrom(live), Blocks: serving[other].Member.ClusterID == live.Member.ClusterID,
			What:   fmt.Sprintf("%s and %s serve different histories", describe(live), describe(serving[other])),
			Remedy: fmt.Sprintf("run %s or %s; the writes of the other one are lost, and its data is kept aside", recoverFrom(live), recoverFrom(serving[other])),
		})
	case d.Backup != nil && d.Backup.Missing > 0:
		d.add(Finding{
			Where: Cluster, Code: SetBack, Blocks: true, Needs: Choice, Next: "muster restore",
			What:   fmt.Sprintf("the members were set back: the continuous backup has %d revisions that they have lost", d.Backup.Missing),
			Remedy: fmt.Sprintf("run muster restore and choose the earlier history to get them back, or %s to keep the present data", recoverFrom(live)),
		})
	case seen.ClusterID != "" && seen.ClusterID != live.Member.ClusterID && slices.Contains(seen.Replaced, live.Member.ClusterID):
		d.addAfterBackupStore(Finding{
			Where: Cluster, Code: SetBack, Blocks: true, Needs: Choice, Next: recoverFrom(live),
			What:   fmt.Sprintf("the members were set back: they serve cluster %s, which a restore has replaced by cluster %s", live.Member.ClusterID, seen.ClusterID),
			Remedy: fmt.Sprintf("run muster restore with a backup of the newer cluster, or %s to keep the present data", recoverFrom(live)),
		})
	case sameHistory && (live.Member.SetBack && live.Member.CommonRevision < seen.Revision || seen.History != "" && live.Member.Revision < seen.Revision):
		d.addAfterBackupStore(Finding{
			Where: Cluster, Code: SetBack, Blocks: true, Needs: Choice, Next: recoverFrom(live),
			What:   fmt.Sprintf("the members were set back: they have lost writes up to revision %d, which this workstation has seen", seen.Revision),
			Remedy: fmt.Sprintf("run muster restore FILE with a backup that has them, or %s to keep the present data", recoverFrom(live)),
		})
	}
}

// addAfterBackupStore adds a finding about lost writes. If the leader could not read the continuous
// backup, which may have them, the store comes before any choice.
func (d *diagnosis) addAfterBackupStore(f Finding) {
	if b := d.Backup; b != nil && b.Complete.IsZero() && b.Failed {
		f.Needs, f.Next = BackupStore, status
		f.Remedy = "check the backup store, which may have the lost writes, and run " + status + " again; if the store is lost, " + f.Remedy
	}
	d.add(f)
}

func describe(h host) string {
	return fmt.Sprintf("%s (cluster %s, history %s, revision %d)", h.Name, h.Member.ClusterID, cmp.Or(h.Member.History, "unknown"), h.Member.Revision)
}

// forked reports a member that has stopped with writes that the cluster lacks.
func (d *diagnosis) forked(stopped, live host) {
	own, common := stopped.data.fork.Own.Revision, stopped.data.fork.CommonRevision
	f := Finding{Where: stopped.Name, Code: HistoryDiffers, Blocks: true, Next: recoverFrom(stopped)}
	f.What = fmt.Sprintf("this member has stopped at revision %d with writes that the cluster, at revision %d, has lost", own, live.Member.Revision)
	if common != 0 {
		f.What += fmt.Sprintf("; both agree up to revision %d", common)
	}
	if live.Member.Revision <= max(common, 1) { // revision 1 is an empty store
		f.Remedy = "run " + f.Next + "; the cluster has no writes of its own yet"
	} else {
		f.Needs = Choice
		f.Remedy = fmt.Sprintf("both have writes of their own: run %s to keep those of this member, or %s to keep those of the cluster", f.Next, recoverFrom(live))
	}
	d.add(f)
}
