package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// rebuild adds a finding if only recover or restore can help.
func (d *diagnosis) rebuild() {
	before, serving := len(d.found), d.examined()
	if len(serving) > 0 {
		d.lostWrites()
	}
	if len(d.found) == before && len(serving) > 0 && d.applyRefuses() && !d.has(PKIMissing, PKIOutdated) && d.Workstation.Outdated == "" &&
		!slices.ContainsFunc(serving, func(h host) bool { return !h.Distrusts }) {
		what := "the members were rolled back to before the replacement of the CA, so none of them can be asked for a repair" + d.losses()
		d.addRebuild(Finding{Where: Cluster, Code: SetBack, Blocks: true, What: what}, Rebuild(d.Observation, Request{}))
	}
	// A member whose files were deleted serves only until it stops.
	if len(d.found) == before && (len(d.serving()) == 0 || slices.ContainsFunc(serving, func(h host) bool { return h.data.state == emptied })) {
		d.majority()
	}
	d.rebuilding = len(d.found) > before
}

// examined returns the serving members whose hosts were read. The others have shown no history.
func (d *diagnosis) examined() []host {
	return d.only(func(h host) bool { return h.Member.Serves && h.Unreachable == "" })
}

// majority finds out whether a cluster that does not serve can get a majority again.
func (d *diagnosis) majority() {
	votes := func(h host) bool { _, listed := d.voter(h); return listed }
	decision := Rebuild(d.Observation, Request{})
	// A member without files that still runs may have the data in memory.
	away := d.only(func(h host) bool {
		return (h.data.state == unknown || h.data.state == emptied && h.Running && h.unknown()) && votes(h)
	})
	usable := d.only(func(h host) bool { return h.data.state == intact && votes(h) })
	// Members tell each other of a new address through the log, which needs a majority.
	inPlace := slices.DeleteFunc(slices.Clone(usable), func(h host) bool { return d.moved(h) && (len(d.Voters) > 1 || d.Workstation.NeedsKey) })
	placed := len(inPlace)
	if d.applyRefuses() { // which would install the others
		inPlace = slices.DeleteFunc(inPlace, func(h host) bool { return !h.Installed })
	}
	need := d.quorum()
	mayReturn := len(away) > 0 && len(inPlace)+len(away) >= need
	verified := d.Workstation.ClusterID != "" || d.hasBackup() || len(d.only(func(h host) bool { return h.ClusterID != "" })) > 0
	verified = verified || len(d.switched()) > 0
	certain := d.Listed || len(d.only(func(h host) bool { return h.data.lost() })) > 0
	switch {
	case !verified || len(inPlace) >= need && !d.split(inPlace):
	case mayReturn && !d.lacksQuorum() && len(d.leaderless()) == 0, !mayReturn && len(away) > 0 && len(decision.Copies) == 0:
		d.stopped()
		d.add(Finding{
			Where: Cluster, Code: NotRead, Needs: Machine, Next: status,
			What:   "the next step depends on " + names(away, ", ") + ", whose data could not be examined" + d.losses(),
			Remedy: "get access to these hosts, and " + status.run(),
		})
	case mayReturn:
		edit, verb := "replace their addresses in the inventory", Restore
		if d.Stacked && len(away) < len(d.hosts) {
			edit = "delete them from the inventory"
		}
		if len(decision.Copies) > 0 {
			verb = Recover
		}
		d.add(Finding{
			Where: Cluster, Code: MajorityLost, Needs: Machine, Next: status,
			What:   fmt.Sprintf("%d of %d members are available, and %d are needed", len(inPlace), len(d.Voters), need),
			Remedy: fmt.Sprintf("bring %s back, which loses nothing; for machines that are lost for good, %s and run muster %s", names(away, ", "), edit, verb),
		})
	case len(usable) >= need && placed < need:
		d.addRebuild(Finding{Where: Cluster, Code: AddressChanged, Blocks: true, What: "a majority of the members has new addresses, so they cannot find each other"}, decision)
	case len(decision.Copies) > 0:
		what := fmt.Sprintf("only %d of %d members have the data of the cluster, and %d are needed", len(usable), len(d.Voters), need)
		if len(inPlace) >= need {
			what = "the members have different histories, and neither side has a majority"
		} else if len(usable) >= need {
			what = fmt.Sprintf("only %d of %d members have both their data and a server, and %d are needed", len(inPlace), len(d.Voters), need)
		}
		d.addRebuild(Finding{Where: Cluster, Code: MajorityLost, Blocks: certain || d.applyRefuses(), What: what + d.losses()}, decision)
	default:
		d.addRebuild(Finding{Where: Cluster, Code: DataLost, Blocks: certain, What: "no host has usable data of the cluster" + d.losses()}, decision)
	}
}

// hasBackup reports whether the continuous backup shows data that was not deleted on purpose, even if it cannot restore it.
func (d *diagnosis) hasBackup() bool {
	return slices.ContainsFunc(d.sources(""), func(s Source) bool { return s.Kind == Continuous || s.Span.Remains })
}

// addRebuild adds a finding with the command that Rebuild has chosen.
func (d *diagnosis) addRebuild(f Finding, decision Decision) {
	f.Rebuilds = true
	if d.Undecided {
		f.Next, f.Remedy = status, status.run()+", which compares the data directories and the backups"
		d.add(f)
		return
	}
	b := d.Backup
	switch {
	case decision.Source != nil:
		f.Next, f.Remedy = decision.Command(*decision.Source), decision.Advice()
		if len(decision.Best) > 1 {
			f.Needs = Choice
		} else if len(decision.Losses) > 0 {
			f.Remedy += "; " + decision.Losses[0].Loss() + ", so restore a later backup instead if you have one"
		}
	case b != nil && b.ReadError != "":
		f.Next, f.Remedy = Command{Verb: Restore}, "run muster restore (with a snapshot file if the backup location is lost)"
	default:
		f.Next, f.Needs, f.Remedy = Command{Restore, "FILE"}, Snapshot, "run muster restore FILE with the last backup"
		if b != nil {
			f.What += "; the continuous backup has no state that can be restored"
		}
		if rest := d.remains(nil); len(rest) > 0 && rest[0].Span.Revision > 0 {
			f.What += fmt.Sprintf(", and had reached revision %d before it lost its snapshots", rest[0].Span.Revision)
		}
	}
	if d.Workstation.NeedsKey {
		f.Remedy += "; put the CA key into " + d.Workstation.PKIDir + " first; if it is lost, add the flag for a new CA: " + f.Next.String() + " --new-ca"
	}
	for _, doubt := range decision.Doubts {
		f.What += "; " + doubt
	}
	if b != nil && b.ReadError != "" {
		f.Needs, f.Remedy = BackupStore, "check the backup location first, which may have newer writes than the members, and ask again; "+
			"if it is lost, "+f.Remedy
		if len(d.serving()) > 0 {
			f.Next = status
		}
	}
	d.add(f)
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

func recoverFrom(h host) Command { return Command{Recover, "--from " + h.Name} }

// unreadHistory reports that lostWrites had only revisions to compare, which new writes can hide.
func (d *diagnosis) unreadHistory() {
	serving := d.examined()
	if len(serving) == 0 || len(d.Workstation.Lineage.Terms) == 0 || slices.ContainsFunc(serving, func(h host) bool { return h.Member.HistoryError == "" }) {
		return
	}
	d.add(Finding{
		Where: serving[0].Name, Code: NotCompared, Needs: Inspection, Next: status,
		What:   "it is not known whether the members were rolled back: " + serving[0].Member.HistoryError,
		Remedy: "check that the host can connect to its own metrics port, and run " + status.String(),
	})
}

// ByEvidence orders serving members by what their answers prove: a history counts more than a revision.
func ByEvidence(a, b Member) int {
	return cmp.Or(falseFirst(a.HistoryError == "", b.HistoryError == ""), cmp.Compare(a.Revision, b.Revision))
}

// lostWrites finds writes that a serving cluster has lost. Clients may have seen their revisions,
// so the cluster is rebuilt at a higher one, whichever data is kept.
func (d *diagnosis) lostWrites() {
	live := slices.MaxFunc(d.examined(), func(a, b host) int { return ByEvidence(a.Member, b.Member) })
	kept := Rebuild(d.Observation, Request{From: live.Name})
	if kept.Source == nil {
		return
	}
	f := Finding{Where: Cluster, Code: SetBack, Blocks: true, Needs: Choice}
	var places []string
	for _, s := range kept.Losses {
		places = append(places, s.String())
	}
	switch b, cluster := d.Backup, kept.Source.Holds.Cluster; {
	case len(places) > 0 && kept.Losses[0].Serves:
		f.Code, f.Blocks = HistoryDiffers, kept.Losses[0].Holds.Cluster == cluster
		f.What = fmt.Sprintf("the members serve different histories: %s and %s", kept.Source, places[0])
	case len(places) > 0:
		f.What = fmt.Sprintf("the members were rolled back: at revision %d they lack writes that are in %s", live.Member.Revision,
			strings.Join(places, " and in "))
		if kept.Losses[0].Kind == Copy {
			f.Where, f.Code, f.Needs = kept.Losses[0].Name, HistoryDiffers, ""
		}
	case d.replaced(cluster):
		f.What = fmt.Sprintf("the members were rolled back: they serve cluster %s, which a restore has replaced", cluster)
	case b != nil && b.Missing > 0:
		f.What = fmt.Sprintf("the members were rolled back: the continuous backup has %d or more revisions that they have lost", b.Missing)
	default:
		return
	}
	d.addRebuild(f, Rebuild(d.Observation, Request{}))
}
