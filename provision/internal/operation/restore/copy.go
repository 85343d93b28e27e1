package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
)

// copyChoice decides whether the restored cluster is a copy or a replacement.
type copyChoice struct {
	*engine.Run
	copy     *converge.Copy
	risks    *converge.Risks
	snapshot *Snapshot
	plan     *restorePlan
	evidence *evidence

	// makesCopy and askCopy are as in Request.
	makesCopy bool
	askCopy   func(cause string) (isCopy bool, err error)
}

// decideCopy determines whether the restored cluster is a copy.
func (s *copyChoice) decideCopy(ctx context.Context, seen *collector.Result) (err error) {
	told := s.makesCopy
	switch original, runsElsewhere := seen.Original.Get(); {
	case runsElsewhere:
		s.Report(engine.Note, "examine", "", original.Notice())
		s.becomeCopy(seen)
	case told:
		err = s.refuseOwnHosts(seen)
	case s.copy.Is:
		err = s.stayCopy()
	case s.plan.course().LosesWrites:
		told, err = s.copyOrReplacement(ctx, seen)
	}
	if err != nil {
		return err
	}
	if told && !seen.Original.Present() {
		s.Report(engine.Note, "examine", "", "these hosts get a COPY, which is a separate cluster; the original is not changed")
		s.becomeCopy(seen)
	}
	s.copy.Decided = true
	if s.copy.BackupBelongsToOriginal() {
		s.Report(engine.Note, "examine", "", "the copy has no continuous backup, because "+s.copy.Spares+" belongs to the original")
	}
	return nil
}

// stayCopy refuses a restore on the hosts of a copy that may be meant to replace the original. As a copy the new
// cluster would write no backup, and as a replacement it would compete with an original that is only out of reach.
func (s *copyChoice) stayCopy() error {
	source := cmp.Or(s.snapshot.Origin.ClusterID, s.snapshot.Source.ClusterID)
	isOwnState := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		return h.Facts.Record.Copy && source != "" && h.Facts.Record.ClusterID == source
	})
	if !s.plan.course().LosesWrites || isOwnState || s.plan.isOfOtherName() || s.copy.OwnsBackup() {
		s.Report(engine.Note, "examine", "", "the cluster on these hosts stays a COPY")
		return nil
	}
	cause := fmt.Errorf("these hosts have a copy of cluster %s, which cannot become its replacement", s.Cluster.Name)
	return engine.Local(hint.Add(cause, "pass --copy to restore the copy again; to replace the original on these hosts, "+
		"first erase the copy with muster reset --data"))
}

// copyOrReplacement returns false for a replacement.
func (s *copyChoice) copyOrReplacement(ctx context.Context, seen *collector.Result) (isCopy bool, _ error) {
	if len(s.ownHosts(seen)) > 0 {
		return false, nil
	}
	restored := diagnosis.Restored{Namesake: s.snapshot.Origin.Cluster == s.Cluster.Name ||
		(s.snapshot.Origin.Cluster == "" && len(s.Cluster.Callers()) > 0)}
	refusal := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.TakeOver, Snapshot: restored}, seen.Evidence)
	if refusal == nil || s.askCopy == nil {
		return false, s.risks.Foresee(refusal)
	}
	if err := cmp.Or(s.evidence.foreseeNewer(ctx), s.risks.Preview()); err != nil { // the answer "replacement" accepts these, too
		return false, err
	}
	isCopy, err := s.askCopy(refusal.Error())
	s.risks.ForgetHarms() // announce finds those of a replacement again
	if err != nil && !errors.Is(err, engine.ErrDeclined) {
		return false, engine.Local(err)
	}
	return isCopy, err
}

// ownHosts returns the hosts on which the cluster itself runs, or is being restored. A clone and a removed member have its record, too.
func (s *copyChoice) ownHosts(seen *collector.Result) []*engine.Host {
	return s.Only(func(h *engine.Host) bool {
		record := h.Facts.Record
		facts := seen.Of(h.Name).Facts.OrZero()
		isElsewhere := facts.InstalledPeerURL != "" && facts.InstalledPeerURL != seen.Of(h.Name).PeerURL
		return record.ClusterID+record.Snapshot != "" && !record.Copy && !facts.WasRemoved() && !isElsewhere
	})
}

// refuseOwnHosts keeps the original from becoming a copy, which would end its backups.
func (s *copyChoice) refuseOwnHosts(seen *collector.Result) error {
	own := s.ownHosts(seen)
	if len(own) == 0 || s.plan.isOfOtherName() {
		return nil
	}
	cause := fmt.Errorf("%s has a member of cluster %s itself, so it cannot get a copy", own[0].Name, s.Cluster.Name)
	return engine.Local(hint.Add(cause, "pass an inventory with other hosts, or omit --copy to replace the data of the cluster"))
}

// becomeCopy leaves the backup location of the inventory to the original, unless it is known to be another one.
func (s *copyChoice) becomeCopy(seen *collector.Result) {
	s.copy.Is = true
	if seen.Setup.BackupTo == "" {
		return
	}
	own := s.ownClusters(seen)
	foreign := slices.ContainsFunc(seen.Spans(), func(span archive.Span) bool { return !slices.Contains(own, span.Cluster) })
	// An original that muster does not see may be about to write its first backup, or its share may not be mounted here.
	undecided := len(seen.Spans()) == 0 && !seen.Original.Present() && !s.plan.isOfOtherName()
	if foreign || undecided || seen.Store.Failed() {
		s.copy.Spares = s.Cluster.Backup.To
	}
}

// ownClusters returns the IDs of the clusters that a copy replaces: those which have run on its hosts, apart from the original.
func (s *copyChoice) ownClusters(seen *collector.Result) []string {
	var own Past
	if workstation.IsSeparate(s.Cluster) || (s.plan.isOfOtherName() && len(s.ownHosts(seen)) > 0) {
		known := seen.Ledger.OrZero()
		own.addClusters(append(known.Replaced, known.ClusterID)...)
	}
	for _, h := range s.Hosts {
		if h.Facts.Record.Copy || s.plan.isOfOtherName() {
			own.addClusters(h.Facts.Record.ClusterID)
		}
	}
	if seen.Original.Present() {
		own.spare(seen.Original.OrZero().ClusterID)
	}
	return own.Clusters
}

// hasDataOfOriginal is also true for a clone, and for a removed member.
func hasDataOfOriginal(h *engine.Host) bool { return hasDataNow(h) && !h.Facts.Record.Copy }
