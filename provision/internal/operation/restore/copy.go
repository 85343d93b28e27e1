package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
)

// decideCopy determines whether the restored cluster is a copy.
func (s *Restore) decideCopy(ctx context.Context, seen *collector.Result) (err error) {
	told := s.MakesCopy
	switch original, runsElsewhere := seen.Original.Get(); {
	case runsElsewhere:
		s.Report(engine.Note, "examine", "", original.Notice())
		s.becomeCopy(seen)
	case told:
		err = s.refuseOwnHosts(seen)
	case s.Copy.Is:
		err = s.stayCopy()
	case s.plan().LosesWrites:
		told, err = s.copyOrReplacement(ctx, seen)
	}
	if err != nil {
		return err
	}
	if told && !seen.Original.Present() {
		s.Report(engine.Note, "examine", "", "these hosts get a COPY, which is a separate cluster; the original is not changed")
		s.becomeCopy(seen)
	}
	s.Copy.Decided = true
	if s.Copy.BackupBelongsToOriginal() {
		s.Report(engine.Note, "examine", "", "the copy has no continuous backup, because "+s.Copy.Spares+" belongs to the original")
	}
	return nil
}

// stayCopy refuses a restore on the hosts of a copy that may be meant to replace the original. As a copy the new
// cluster would write no backup, and as a replacement it would compete with an original that is only out of reach.
func (s *Restore) stayCopy() error {
	source := cmp.Or(s.Origin.ClusterID, s.Source.ClusterID)
	isOwnState := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		return h.Facts.Record.Copy && source != "" && h.Facts.Record.ClusterID == source
	})
	if !s.plan().LosesWrites || isOwnState || s.isOfOtherName() || s.Copy.OwnsBackup() {
		s.Report(engine.Note, "examine", "", "the cluster on these hosts stays a COPY")
		return nil
	}
	cause := fmt.Errorf("these hosts have a copy of cluster %s, which cannot become its replacement", s.Cluster.Name)
	return engine.Local(hint.Add(cause, "pass --copy to restore the copy again; to replace the original on these hosts, "+
		"first erase the copy with muster reset --data"))
}

// copyOrReplacement returns false for a replacement.
func (s *Restore) copyOrReplacement(ctx context.Context, seen *collector.Result) (isCopy bool, _ error) {
	if len(s.ownHosts(seen)) > 0 {
		return false, nil
	}
	restored := diagnosis.Restored{Namesake: s.Origin.Cluster == s.Cluster.Name || (s.Origin.Cluster == "" && len(s.Cluster.Callers()) > 0)}
	refusal := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.TakeOver, Snapshot: restored}, seen.Evidence)
	if refusal == nil || s.AskCopy == nil {
		return false, s.Risks.Foresee(refusal)
	}
	if err := cmp.Or(s.foreseeNewer(ctx), s.Risks.Preview()); err != nil { // the answer "replacement" accepts these, too
		return false, err
	}
	isCopy, err := s.AskCopy(refusal.Error())
	s.Risks.ForgetHarms() // announce finds those of a replacement again
	if err != nil && !errors.Is(err, engine.ErrDeclined) {
		return false, engine.Local(err)
	}
	return isCopy, err
}

// ownHosts returns the hosts on which the cluster itself runs, or is being restored. A clone and a removed member have its record, too.
func (s *Restore) ownHosts(seen *collector.Result) []*engine.Host {
	return s.Only(func(h *engine.Host) bool {
		record := h.Facts.Record
		facts := seen.Of(h.Name).Facts.OrZero()
		isElsewhere := facts.InstalledPeerURL != "" && facts.InstalledPeerURL != seen.Of(h.Name).PeerURL
		return record.ClusterID+record.Snapshot != "" && !record.Copy && !facts.WasRemoved() && !isElsewhere
	})
}

// refuseOwnHosts keeps the original from becoming a copy, which would end its backups.
func (s *Restore) refuseOwnHosts(seen *collector.Result) error {
	own := s.ownHosts(seen)
	if len(own) == 0 || s.isOfOtherName() {
		return nil
	}
	cause := fmt.Errorf("%s has a member of cluster %s itself, so it cannot get a copy", own[0].Name, s.Cluster.Name)
	return engine.Local(hint.Add(cause, "pass an inventory with other hosts, or omit --copy to replace the data of the cluster"))
}

func (s *Restore) isOfOtherName() bool {
	return s.Origin.Cluster != "" && s.Origin.Cluster != s.Cluster.Name
}

// becomeCopy leaves the backup location of the inventory to the original, unless it is known to be another one.
func (s *Restore) becomeCopy(seen *collector.Result) {
	s.Copy.Is = true
	if seen.Setup.BackupTo == "" {
		return
	}
	own := s.ownClusters(seen)
	foreign := slices.ContainsFunc(seen.Spans(), func(span archive.Span) bool { return !slices.Contains(own, span.Cluster) })
	// An original that muster does not see may be about to write its first backup, or its share may not be mounted here.
	undecided := len(seen.Spans()) == 0 && !seen.Original.Present() && !s.isOfOtherName()
	if foreign || undecided || seen.Store.Failed() {
		s.Copy.Spares = s.Cluster.Backup.To
	}
}

// ownClusters returns the IDs of the clusters that a copy replaces: those which have run on its hosts, apart from the original.
func (s *Restore) ownClusters(seen *collector.Result) []string {
	var own Past
	if workstation.IsSeparate(s.Cluster) || (s.isOfOtherName() && len(s.ownHosts(seen)) > 0) {
		known := seen.Ledger.OrZero()
		own.addClusters(append(known.Replaced, known.ClusterID)...)
	}
	for _, h := range s.Hosts {
		if h.Facts.Record.Copy || s.isOfOtherName() {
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
