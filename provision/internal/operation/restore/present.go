package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"muster/provision/base/plural"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// replaced is what a restore finds on the hosts.
type replaced struct {
	*engine.Run
	copy       *converge.Copy
	observer   *converge.Observer
	ledger     *converge.Ledger
	past       *Past
	tools      *datasource.Reader
	snapshot   *Snapshot
	plan       *restorePlan
	evidence   *evidence
	copyChoice *copyChoice

	moves Moves
	now   *Current // nil if no member answers
	live  bool     // that member has a leader
	// last is the ID of the cluster that the hosts have, or else of the one in the backup; empty if it is unknown.
	last string
}

// Source says where a snapshot comes from.
type Source struct {
	// File is the absolute path of the snapshot on the workstation, or HOST:PATH.
	File string `json:"file"`
	// Place is that of the continuous backup that it was saved from; empty for none. History is
	// the history there, and Index the last entry of the raft log.
	Place   string `json:"place,omitempty"`
	History string `json:"history,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	// ClusterID is hexadecimal, and Time is that of the state. Both may be unknown.
	ClusterID string    `json:"clusterID,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	// Request identifies what the operator has asked for. See Interrupted.
	Request string `json:"-"`
}

func (s Source) describe(c snapshot.Contents) string {
	text := "the source is " + s.File
	switch {
	case s.Place != "" && s.Index == 0: // an etcd has sent it
		text = "the source is a snapshot in " + s.Place
	case s.Place != "":
		text = "the source is the continuous backup in " + s.Place
	}
	text += ": "
	if s.ClusterID != "" {
		text += "cluster " + s.ClusterID + ", "
	}
	if s.History != "" {
		text += "timeline " + s.History + ", "
	}
	if !s.Time.IsZero() {
		text += "state of " + s.Time.Local().Format(time.DateTime) + ", "
	}
	return text + fmt.Sprintf("revision %d, %s", c.Revision, plural.Of(c.Keys, "key"))
}

// findPresent names the source, and finds out what the restore replaces.
func (s *replaced) findPresent(ctx context.Context) error {
	if s.snapshot.readable() != "" {
		s.Report(engine.Note, "examine/source", "", s.snapshot.Source.describe(s.snapshot.Saved))
	}
	seen := s.evidence.read(ctx)
	known := seen.OwnLedger()
	s.warnOfRemains(seen) // on new hosts, the choice between a copy and a replacement is the only question
	if err := s.copyChoice.decideCopy(ctx, seen); err != nil {
		return err
	}
	s.now = mostAdvanced(seen)
	s.live = s.now != nil && seen.Serves()
	if s.plan.course().Inherits {
		s.past.Members = slices.DeleteFunc(known.Members, func(m Member) bool { return !slices.Contains(known.Replaced, m.ClusterID) })
		s.moves = s.past.Moves(s.Hosts)
		s.moves.LeftBehind = known.LeftBehind
		return nil
	}
	if s.now != nil {
		s.past.saw(s.now.Revision)
	}
	s.past.Learn(ctx, s.observer, s.copy, datasource.Found(seen.Evidence))
	s.findLast(seen)
	s.recall(ctx, known)
	if seen.Original.Present() {
		s.past.spare(seen.Original.OrZero().ClusterID)
		return ctx.Err()
	}
	if s.copy.Is && !workstation.IsSeparate(s.Cluster) { // clones have the record of the original, which goes on
		s.past.Members, s.past.Clusters = nil, s.copyChoice.ownClusters(seen)
		return ctx.Err()
	}
	s.moves = s.past.Moves(s.Hosts)
	if s.plan.course().LosesWrites && !slices.ContainsFunc(s.Hosts, hasDataNow) && known.Reached > s.snapshot.Saved.Revision {
		s.Report(engine.Warning, "examine", "",
			fmt.Sprintf("cluster %s had reached revision %d: the writes that are not in the source are lost", s.Cluster.Name, known.Reached))
	}
	return ctx.Err()
}

func hasDataNow(h *engine.Host) bool { return h.Facts.Data == actual.DataFilled }

// Newer is a member that no cluster serves the data of, and whose data goes further than the
// snapshot.
type Newer struct {
	Host string `json:"host"`
	// Revision is one that it has at least; 0 if that is unknown.
	Revision int64 `json:"revision,omitempty"`
	// Outvoted reports that the other members have a leader without these writes.
	Outvoted bool `json:"outvoted,omitempty"`
}

// warnOfRemains reports later writes that only a backup without snapshots shows.
func (s *replaced) warnOfRemains(seen *collector.Result) {
	if !s.plan.course().LosesWrites {
		return
	}
	at := s.snapshot.position(seen)
	for _, other := range diagnosis.Rebuild(seen.Evidence, diagnosis.Request{Snapshot: &at}).Losses {
		if other.Span.Remains {
			s.Report(engine.Warning, "examine", "", other.Loss()+"; it has no snapshot, so they cannot be restored from there")
		}
	}
}
