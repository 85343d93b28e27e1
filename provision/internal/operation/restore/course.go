package restore

import (
	"cmp"
	"context"
	"crypto/rand"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore/strategy"
)

// restorePlan says what kind of restore a run is, and which hosts get data.
type restorePlan struct {
	*engine.Run
	past     *Past
	snapshot *Snapshot

	adopts, recovers, changesServer bool // as in Request

	id       string           // of this restore
	replaces string           // as in actual.Record
	earlier  phase.State      // what an interrupted run has left
	decided  *strategy.Course // see course
	// canBuild reports that all hosts get a musterd that builds its store.
	canBuild bool
}

// decide describes the run to package strategy. Only this function asks who restores, and what.
func (s *restorePlan) decide(damage strategy.Damage) strategy.Course {
	r := strategy.Request{
		Lost: s.snapshot.File == "" && s.snapshot.Saved.SHA256 == "", Saved: s.snapshot.Saved.SHA256, Raised: s.snapshot.Contents.SHA256,
		Bump: s.snapshot.Contents.Revision - s.snapshot.Saved.Revision, Settled: s.snapshot.margin == nil,
		CanBuild: s.canBuild, Damage: damage,
	}
	switch {
	case s.adopts:
		r.Purpose = strategy.Adopts
	case s.recovers:
		r.Purpose, r.Salvaged = strategy.Recovers, len(s.past.Clusters) > 0
	}
	hosts := map[string]actual.Facts{}
	for _, h := range s.Hosts {
		hosts[h.Name] = h.Facts
	}
	return strategy.Decide(r, s.earlier, hosts)
}

// follow makes a course the one that the steps read.
func (s *restorePlan) follow(c strategy.Course) strategy.Course {
	s.decided, s.id = &c, c.Record.ID
	return c
}

// course returns the course. A caller that takes single steps may have neither opened nor resumed the restore.
func (s *restorePlan) course() strategy.Course {
	if s.decided == nil {
		return s.decide(strategy.Sound)
	}
	return *s.decided
}

func (s *restorePlan) getsData(h *engine.Host) bool { return s.course().Hosts[h.Name].Data }

// due returns the hosts that get new data in this run.
func (s *restorePlan) due() []*engine.Host { return s.Only(s.getsData) }

// identify makes an ID for the restore, unless an earlier run has: the restored
// cluster is another one each time, also when the snapshot is the same.
func (s *restorePlan) identify(context.Context) error {
	s.id = cmp.Or(s.id, rand.Text())
	return nil
}

// createsCluster reports whether this run creates a cluster, and does not go on with that of an interrupted one.
func (s *restorePlan) createsCluster() bool { return !s.course().Inherits }

// begins returns the revision at which the restored cluster begins, by what is known so far.
func (s *restorePlan) begins() int64 {
	if s.snapshot.margin == nil {
		return s.snapshot.Contents.Revision
	}
	return max(s.snapshot.Saved.Revision, s.past.Revision) + *s.snapshot.margin
}

// oldMayHaveServed reports whether an interrupted restore has left the old members a quorum, and has had none itself.
func (s *restorePlan) oldMayHaveServed() bool {
	return s.earlier.IsUnserved() && 2*len(s.Only(s.hasHistory)) > len(s.Hosts)
}

func (s *restorePlan) hasHistory(h *engine.Host) bool {
	return hasDataNow(h) && !s.earlier.HasNoHistory(h.Facts)
}

func (s *restorePlan) isOfOtherName() bool {
	return s.snapshot.Origin.Cluster != "" && s.snapshot.Origin.Cluster != s.Cluster.Name
}
