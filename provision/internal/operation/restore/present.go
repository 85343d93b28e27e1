package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/plural"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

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
		text += "history " + s.History + ", "
	}
	if !s.Time.IsZero() {
		text += "state of " + s.Time.Local().Format(time.DateTime) + ", "
	}
	return text + fmt.Sprintf("revision %d, %s", c.Revision, plural.Of(c.Keys, "key"))
}

// replaced is what a restore finds on the hosts.
type replaced struct {
	past     Past
	moves    Moves
	now      *Current // nil if no member answers
	live     bool     // that member has a leader
	evidence *collector.Result
	tools    datasource.Reader
	// last is the ID of the cluster that the hosts have, or else of the one in the backup; empty if it is unknown.
	last string
	// later is a host with the replaced history, if that is saved after the switch.
	later string
	// presentDone reports that SavePresent has done what it can.
	presentDone bool
}

// SetPast tells the restore what a recovery has found out about the clusters that it replaces.
func (s *Restore) SetPast(past Past) { s.replaced.past = past }

// Moves returns what the restore means for other machines.
func (s *Restore) Moves() Moves { return s.replaced.moves }

// FindPresent names the source, and finds out what the restore replaces.
func (s *Restore) FindPresent(ctx context.Context) error {
	if s.Readable() != "" {
		s.Report(engine.Note, "examine/source", "", s.Source.describe(s.Saved))
	}
	seen := s.evidence(ctx)
	known := seen.OwnLedger()
	s.warnOfRemains(seen) // on new hosts, the choice between a copy and a replacement is the only question
	if err := s.decideCopy(ctx, seen); err != nil {
		return err
	}
	s.replaced.now = mostAdvanced(seen)
	s.replaced.live = s.replaced.now != nil && seen.Serves()
	if s.plan().Inherits {
		s.replaced.past.Members = slices.DeleteFunc(known.Members, func(m Member) bool { return !slices.Contains(known.Replaced, m.ClusterID) })
		s.replaced.moves = s.replaced.past.Moves(s.Hosts)
		s.replaced.moves.LeftBehind = known.LeftBehind
		return nil
	}
	if s.replaced.now != nil {
		s.replaced.past.saw(s.replaced.now.Revision)
	}
	s.replaced.past.Learn(ctx, s.State, datasource.Found(seen.Evidence))
	s.findLast(seen)
	s.recall(ctx, known)
	if seen.Original.Present() {
		s.replaced.past.spare(seen.Original.OrZero().ClusterID)
		return ctx.Err()
	}
	if s.Copy.Is && !workstation.IsSeparate(s.Cluster) { // clones have the record of the original, which goes on
		s.replaced.past.Members, s.replaced.past.Clusters = nil, s.ownClusters(seen)
		return ctx.Err()
	}
	s.replaced.moves = s.replaced.past.Moves(s.Hosts)
	if s.plan().LosesWrites && !slices.ContainsFunc(s.Hosts, hasDataNow) && known.Reached > s.Saved.Revision {
		s.Report(engine.Warning, "examine", "", fmt.Sprintf("cluster %s had reached revision %d: the writes that are not in the source are lost", s.Cluster.Name, known.Reached))
	}
	return ctx.Err()
}

func hasDataNow(h *engine.Host) bool { return h.Facts.Data == actual.DataFilled }

// evidence reads the hosts and the backup store, once.
func (s *Restore) evidence(ctx context.Context) *collector.Result {
	if s.replaced.evidence == nil {
		s.replaced.evidence = s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Tools: s.tools()})
	}
	return s.replaced.evidence
}

// Newer is a member that no cluster serves the data of, and whose data goes further than the
// snapshot.
type Newer struct {
	Host string `json:"host"`
	// Revision is one that it has at least; 0 if that is unknown.
	Revision int64 `json:"revision,omitempty"`
	// Outvoted reports that the other members have a leader without these writes.
	Outvoted bool `json:"outvoted,omitempty"`
}

// position returns that of the snapshot in the history of its cluster.
func (s *Restore) position(seen *collector.Result) report.Position {
	at := report.Position{Cluster: s.Source.ClusterID, Index: s.Source.Index}
	for _, span := range seen.Spans() {
		if span.Name() == s.Source.History {
			at = catalog.HeadOf(span).MovedTo(s.Source.Index)
		}
	}
	at.Revision, at.Estimated = s.Saved.Revision, false
	return at
}

// warnOfRemains reports later writes that only a backup without snapshots shows.
func (s *Restore) warnOfRemains(seen *collector.Result) {
	if !s.plan().LosesWrites {
		return
	}
	at := s.position(seen)
	for _, other := range diagnosis.Rebuild(seen.Evidence, diagnosis.Request{Snapshot: &at}).Losses {
		if other.Span.Remains {
			s.Report(engine.Warning, "examine", "", other.Loss()+"; it has no snapshot, so they cannot be restored from there")
		}
	}
}

// compare adds the sources with writes that the snapshot lacks, and warns of those that were not read.
func (s *Restore) compare(ctx context.Context, loss *Loss) {
	if !s.plan().LosesWrites {
		return
	}
	seen := s.evidence(ctx)
	at := s.position(seen)
	decision := diagnosis.Rebuild(seen.Evidence, diagnosis.Request{Snapshot: &at})
	for _, gap := range decision.Unknowns {
		s.Report(engine.Warning, "confirm", "", gap)
	}
	for _, other := range decision.Losses {
		switch {
		case !slices.ContainsFunc(decision.Best, func(best diagnosis.Source) bool { return best.Name == other.Name }):
		case other.Serves:
			loss.Further = append(loss.Further, other.Loss())
			if now := loss.Current; now != nil && now.ClusterID == other.Holds.Cluster && loss.Extent() != "" {
				loss.OfCurrent = other.Loss()
			}
		case other.Kind == diagnosis.MemberData && loss.Newer == nil:
			loss.Instead = decision.Command(other).String()
			loss.Newer = &Newer{Host: other.Name, Revision: other.Holds.Revision, Outvoted: s.replaced.live || len(decision.Best) > 1}
		default:
			loss.Instead = cmp.Or(loss.Instead, decision.Command(other).String())
			loss.Further = append(loss.Further, other.Loss()+": "+decision.Command(other).String()+" keeps them")
		}
	}
}
