package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// rebuild reports a cluster that only recover or restore can help.
func rebuild(c *cluster) Findings {
	serving := servingExamined(c)
	if len(serving) > 0 {
		if found := slices.Concat(lostWrites(c), rolledBackCA(c)); len(found) > 0 {
			return found[:1]
		}
	}
	// A member whose files were deleted serves only until it stops.
	if !c.Serves() || slices.ContainsFunc(serving, func(h examinedHost) bool { return h.data.state == emptied }) {
		return lostMajority(c)
	}
	return nil
}

// rolledBackCA reports members that serve with a former CA, while apply cannot give them the present one.
func rolledBackCA(c *cluster) Findings {
	allDistrust := !slices.ContainsFunc(servingExamined(c), func(h examinedHost) bool { return !h.Distrusts })
	workstationIsWrong := len(wrongCertificateDir(c)) > 0 || c.Certificates.Is(CertificateDir.isOutdated)
	if !allDistrust || workstationIsWrong || !c.applyRefuses() {
		return nil
	}
	what := "the members were rolled back to before the CA rotation, so none of them can be asked for a repair" + describeLosses(c)
	return withRebuild(c, Finding{Where: Cluster, Code: SetBack, Blocks: true, What: what}, decide(c, Request{}))
}

// servingExamined returns the serving members whose hosts were read. The others have shown no history.
func servingExamined(c *cluster) []examinedHost { return only(c.examined, examinedHost.Serves) }

// votes says which voters can take part in a majority.
type votes struct {
	// away may have their data. usable have it, placed also their address, and ready also a server.
	away                  []host
	usable, placed, ready []examinedHost
}

func countVotes(c *cluster) (v votes) {
	isVoter := func(name string) bool { _, listed := c.voter(name); return listed }
	v.away = only(c.hosts, func(h host) bool {
		// A member without files that still runs may have the data in memory.
		inMemory := h.data.state == emptied && h.Facts.Is(func(f Facts) bool { return f.Running }) && h.unknown()
		return (h.data.state == unknown || inMemory) && isVoter(h.Name)
	})
	v.usable = only(c.examined, func(h examinedHost) bool { return h.hasIntactData() && isVoter(h.Name) })
	// Members tell each other of a new address through the log, which needs a majority. apply can move a single one.
	applyMoves := len(c.voters) <= 1 && !c.needsKey()
	v.placed = only(v.usable, func(h examinedHost) bool { return applyMoves || !c.moved(h) })
	v.ready = only(v.placed, func(h examinedHost) bool { return h.Installed || !c.applyRefuses() })
	return v
}

// hasServed reports a sign that the cluster has ever formed.
func hasServed(c *cluster) bool {
	recorded := slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.ClusterID != "" })
	return recorded || c.ledger.ClusterID != "" || len(switched(c)) > 0 || hasBackup(c)
}

// lostMajority finds out whether a cluster that does not serve can get a majority again.
func lostMajority(c *cluster) Findings {
	v, need := countVotes(c), c.quorum()
	if !hasServed(c) || len(v.ready) >= need && !refuseEachOther(c, v.ready) {
		return nil
	}
	decision := decide(c, Request{})
	mayReturn := len(v.away) > 0 && len(v.ready)+len(v.away) >= need
	mayServeUnseen := mayReturn && !c.lacksQuorum() && len(leaderlessHosts(c)) == 0
	mayHaveOnlyCopy := !mayReturn && len(v.away) > 0 && len(decision.Copies) == 0
	// Without a member list, the missing data may be that of hosts which have never joined.
	certain := c.listed || slices.ContainsFunc(c.hosts, func(h host) bool { return h.data.lost() })
	f := Finding{Where: Cluster}
	switch {
	case mayServeUnseen || mayHaveOnlyCopy:
		f.Code, f.Needs, f.Next = NotRead, Machine, status
		f.What = "the next step depends on " + names(v.away, ", ") + ", whose data could not be examined" + describeLosses(c)
		f.Remedy = "get access to these hosts, and " + status.run()
		return append(stoppedMembers(c), f)
	case mayReturn:
		return Findings{awaitedMajority(c, v, decision)}
	case len(v.usable) >= need && len(v.placed) < need:
		f.Code, f.Blocks = AddressChanged, true
		f.What = "a majority of the members has new addresses, so they cannot find each other"
	case len(decision.Copies) > 0:
		f.Code, f.Blocks = MajorityLost, certain || c.applyRefuses()
		f.What = v.describe(c) + describeLosses(c)
	default:
		f.Code, f.Blocks = DataLost, certain
		f.What = "no host has usable data of the cluster" + describeLosses(c)
	}
	return withRebuild(c, f, decision)
}

// awaitedMajority prefers the return of machines, which loses nothing.
func awaitedMajority(c *cluster, v votes, decision Decision) Finding {
	edit, verb := "replace their addresses in the inventory", Restore
	if c.Setup.Stacked && len(v.away) < len(c.hosts) {
		edit = "delete them from the inventory"
	}
	if len(decision.Copies) > 0 {
		verb = Recover
	}
	return Finding{
		Where: Cluster, Code: MajorityLost, Needs: Machine, Next: status,
		What: fmt.Sprintf("%d of %d members are available, and %d are needed", len(v.ready), len(c.voters), c.quorum()),
		Remedy: fmt.Sprintf("bring %s back, which loses nothing; for machines that are lost for good, %s and run muster %s",
			names(v.away, ", "), edit, verb),
	}
}

func (v votes) describe(c *cluster) string {
	switch need := c.quorum(); {
	case len(v.ready) >= need:
		return "the members have different timelines, and neither side has a majority"
	case len(v.usable) >= need:
		return fmt.Sprintf("only %d of %d members have both their data and a server, and %d are needed", len(v.ready), len(c.voters), need)
	default:
		return fmt.Sprintf("only %d of %d members have the data of the cluster, and %d are needed", len(v.usable), len(c.voters), need)
	}
}

// hasBackup reports whether the continuous backup shows data that was not deleted on purpose, even if it cannot restore it.
func hasBackup(c *cluster) bool {
	return slices.ContainsFunc(sourcesOf(c, ""), func(s Source) bool { return s.Kind == Continuous || s.Span.Remains })
}

// withRebuild completes a finding with the command that Rebuild has chosen.
func withRebuild(c *cluster, f Finding, decision Decision) Findings {
	f.Rebuilds = true
	if c.Setup.Undecided {
		f.Next, f.Remedy = status, status.run()+", which compares the data directories and the backups"
		return Findings{f}
	}
	switch {
	case decision.Source != nil:
		f.Next, f.Remedy = decision.Command(*decision.Source), decision.Advice()
		if len(decision.Best) > 1 {
			f.Needs = Choice
		} else if len(decision.Losses) > 0 {
			f.Remedy += "; " + decision.Losses[0].Loss() + ", so restore a later backup instead if you have one"
		}
	case c.Store.Failed():
		f.Next, f.Remedy = Command{Verb: Restore}, "run muster restore (with a snapshot file if the backup location is lost)"
	default:
		f.Next, f.Needs, f.Remedy = Command{Restore, "FILE"}, Snapshot, "run muster restore FILE with the last backup"
		if c.backup != nil {
			f.What += "; the continuous backup has no state that can be restored"
		}
		if rest := orphanedLog(c, nil); len(rest) > 0 && rest[0].Span.Revision > 0 {
			f.What += fmt.Sprintf(", and had reached revision %d before it lost its snapshots", rest[0].Span.Revision)
		}
	}
	if c.needsKey() {
		f.Remedy += "; put the CA key into " + c.Setup.PKIDir + " first; if it is lost, add the flag for a new CA: " + f.Next.String() +
			" --new-ca"
	}
	for _, doubt := range decision.Doubts {
		f.What += "; " + doubt
	}
	if c.Store.Failed() {
		f.Needs, f.Remedy = BackupStore, "check the backup location first, which may have newer writes than the members, and ask again; "+
			"if it is lost, "+f.Remedy
		if c.Serves() {
			f.Next = status
		}
	}
	return Findings{heldBack(c, f)}
}

// heldBack leaves it to a person to rebuild the cluster while a failed reading may hide a better way.
func heldBack(c *cluster, f Finding) Finding {
	at := slices.IndexFunc(c.failed, func(r FailedRead) bool { return hidesWrites(c, r) })
	if at >= 0 && f.Needs == "" && f.Next.Verb.Rebuilds() {
		f.Needs = Inspection
		f.Remedy = fmt.Sprintf("first check %s (%s), which may show a way that loses less; if that is not possible, %s",
			c.failed[at].Topic, c.failed[at].Where, f.Remedy)
	}
	return f
}

// refuseEachOther reports whether members that refuse each other leave no majority.
func refuseEachOther(c *cluster, usable []examinedHost) bool {
	for _, h := range usable {
		history, ok := h.History.Get()
		if !ok || len(history.Conflicts) == 0 || len(usable)-len(history.Conflicts) > len(c.voters)/2 {
			return false
		}
	}
	return true
}

// describeLosses says what has happened to the data of the hosts, as the end of a sentence.
func describeLosses(c *cluster) (text string) {
	for _, h := range only(c.hosts, func(h host) bool { return h.data.lost() }) {
		text += "; " + h.Name + ": " + h.data.cause
	}
	return text
}

func recoverFrom(h host) Command { return Command{Recover, "--from " + h.Name} }

// unreadHistory reports that lostWrites had only revisions to compare, which new writes can hide.
func unreadHistory(c *cluster) (found Findings) {
	serving := servingExamined(c)
	if len(serving) == 0 || len(lineageInLedger(c).Terms) == 0 ||
		slices.ContainsFunc(serving, func(h examinedHost) bool { return !h.History.Failed() }) {
		return found
	}
	found = append(found, Finding{
		Where: serving[0].Name, Code: NotCompared, Needs: Inspection, Next: status,
		What:   "it is not known whether the members were rolled back: " + serving[0].History.Reason(),
		Remedy: "check that the host can connect to its own metrics port, and run " + status.String(),
	})
	return found
}

// ByEvidence orders serving members by what their answers prove: a history counts more than a revision.
func ByEvidence(a, b *Host) int {
	return cmp.Or(falseFirst(!a.History.Failed(), !b.History.Failed()), cmp.Compare(a.Revision(), b.Revision()))
}

// lostWrites finds writes that a serving cluster has lost. Clients may have seen their revisions,
// so the cluster is rebuilt at a higher one, whichever data is kept.
func lostWrites(c *cluster) Findings {
	live := slices.MaxFunc(servingExamined(c), func(a, b examinedHost) int { return ByEvidence(a.Host, b.Host) })
	kept := decide(c, Request{From: live.Name})
	if kept.Source == nil {
		return nil
	}
	f := Finding{Where: Cluster, Code: SetBack, Blocks: true, Needs: Choice}
	var places []string
	for _, s := range kept.Losses {
		places = append(places, s.String())
	}
	switch b, clusterID := c.backup, kept.Source.Holds.Cluster; {
	case len(places) > 0 && kept.Losses[0].Serves:
		f.Code, f.Blocks = HistoryDiffers, kept.Losses[0].Holds.Cluster == clusterID
		f.What = fmt.Sprintf("the members serve different timelines: %s and %s", kept.Source, places[0])
	case len(places) > 0:
		f.What = fmt.Sprintf("the members were rolled back: at revision %d they lack writes that are in %s", live.Revision(),
			strings.Join(places, " and in "))
		if kept.Losses[0].Kind == MemberData {
			f.Where, f.Code, f.Needs = kept.Losses[0].Name, HistoryDiffers, ""
		}
	case c.replaced(clusterID):
		f.What = fmt.Sprintf("the members were rolled back: they serve cluster %s, which a restore has replaced", clusterID)
	case b != nil && b.Missing > 0:
		f.What = fmt.Sprintf("the members were rolled back: the continuous backup has %d or more revisions that they have lost", b.Missing)
	default:
		return nil
	}
	return withRebuild(c, f, decide(c, Request{}))
}
