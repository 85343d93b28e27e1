package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/datasource"
	"muster/provision/snapshot"
)

// confirmation shows the operator what a restore takes away.
type confirmation struct {
	*engine.Run
	copy     *converge.Copy
	risks    *converge.Risks
	snapshot *Snapshot
	plan     *restorePlan
	evidence *evidence
	replaced *replaced
	rollback *rollback
}

// Loss is what a restore takes away.
type Loss struct {
	Cluster string `json:"cluster"`
	// Drill says that the hosts have a copy under the name of its original, so none of the original's writes are lost.
	Drill bool `json:"drill,omitempty"`
	// Snapshot is what there will be, Origin where it was taken as far as that
	// is recorded.
	Snapshot snapshot.Contents `json:"snapshot"`
	Origin   snapshot.Origin   `json:"origin"`
	// Begins is the revision at which the restored cluster begins.
	Begins int64 `json:"begins"`
	// Current is what there is; nil when no member answers, so that nobody
	// knows.
	Current *Current `json:"current,omitempty"`
	// Aside are the data directories that are moved aside.
	Aside []Aside `json:"aside"`
	// Source says where the snapshot comes from.
	Source Source `json:"source"`
	// Newer is a member from which a recovery would lose less; nil for none.
	Newer *Newer `json:"newer,omitempty"`
	// Further describes the other places with writes that the snapshot lacks.
	Further []string `json:"further,omitempty"`
	// OfCurrent is the entry of Further that only repeats Extent; empty for none.
	OfCurrent string `json:"-"`
	// Instead is a command that loses less; empty for none.
	Instead string `json:"instead,omitempty"`
	// PauseSeconds is roughly how long the members will be stopped.
	PauseSeconds float64 `json:"pauseSeconds,omitempty"`
}

// Extent says what the snapshot lacks of Current, which must not be nil; empty if it lacks nothing.
func (l Loss) Extent() string {
	return diagnosis.Extent(report.Position{Cluster: l.Origin.ClusterID, Revision: l.Snapshot.Revision},
		report.Position{Cluster: l.Current.ClusterID, Revision: l.Current.Revision})
}

// Current is the state of a cluster as one of its members knows it.
type Current struct {
	Member    string `json:"member"`
	ClusterID string `json:"clusterID"` // hexadecimal
	Revision  int64  `json:"revision"`
	Keys      int64  `json:"keys"`
}

// Aside is a data directory that is in the way of a restore.
type Aside struct {
	Host string `json:"host"`
	Dir  string `json:"dir"`
}

// confirm shows what will be lost, and goes on only if that is accepted. Where
// there is no data, only a source with more writes needs that.
func (s *confirmation) confirm(ask func(Loss) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		loss := Loss{Cluster: s.Cluster.Name, Snapshot: s.snapshot.Saved, Origin: s.snapshot.Origin, Begins: s.plan.begins(),
			Source: s.snapshot.Source, Current: s.replaced.now}
		loss.Drill = s.copy.Is && !s.plan.isOfOtherName() && !s.copy.OwnsBackup() && !slices.ContainsFunc(s.Hosts, hasDataOfOriginal)
		s.compare(ctx, &loss)
		if s.plan.earlier.Is(phase.Restore, phase.Disrupted) {
			s.Report(engine.Warning, "confirm", "", "the hosts have changed since an interrupted restore, so this run creates another cluster; "+
				"if the first one has served, WRITES THAT ONLY THE LOST MEMBERS HAD ARE LOST")
		}
		for _, h := range s.Hosts {
			if h.Facts.Data == actual.DataFilled && s.plan.getsData(h) {
				loss.Aside = append(loss.Aside, Aside{h.Name, h.Want.Member.DataDir})
			}
		}
		if err := s.announce(ctx, len(loss.Aside) > 0); err != nil {
			return err
		}
		if len(loss.Aside) == 0 {
			return s.permitLoss(ctx)
		}
		loss.PauseSeconds = s.pause().Seconds()
		ok, err := ask(loss)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return s.risks.Permit(ctx)
	}
}

// announce shows all harms of a new restore. The operator has agreed to those of a recovery and of an interrupted restore.
func (s *confirmation) announce(ctx context.Context, replacesData bool) error {
	if !s.plan.course().LosesWrites {
		return s.risks.Preview()
	}
	if err := s.evidence.foreseeNewer(ctx); err != nil {
		return err
	}
	if !replacesData {
		return s.risks.Announce()
	}
	mayFail, unsaved := s.rollback.judgeWayBack(ctx)
	if err := s.risks.Foresee(unsaved); err != nil {
		return err
	}
	if mayFail {
		return s.risks.Announce(diagnosis.OnlyCopy)
	}
	return s.risks.Announce()
}

// permitLoss is confirm for hosts without data. A refusal must have the loss, too, so the warning comes first.
func (s *confirmation) permitLoss(ctx context.Context) error {
	if s.plan.course().LosesWrites && !s.copy.Is {
		seen := s.evidence.read(ctx)
		if seen.OwnLedger().Deleted.IsZero() || seen.OwnLedger().Revision > s.snapshot.Saved.Revision {
			// else it is the rollback of a reset
			s.Report(engine.Warning, "confirm", "",
				fmt.Sprintf("the snapshot ends at revision %d: ALL WRITES SINCE THEN ARE LOST", s.snapshot.Saved.Revision))
		}
	}
	return s.risks.Permit(ctx)
}

func (s *confirmation) pause() time.Duration {
	return datasource.SwitchTime(s.Hosts[0].Unit().IsPod())
}

// mostAdvanced returns the state of the member with the highest revision; nil if none has answered.
func mostAdvanced(seen *collector.Result) (most *Current) {
	for _, h := range seen.Hosts {
		answers := h.Contents.Present() && !h.Facts.OrZero().Unfinished.NoHistory
		if c := h.Contents.OrZero(); answers && (most == nil || c.Revision > most.Revision) {
			most = &Current{Member: h.Name, ClusterID: c.ClusterID, Revision: c.Revision, Keys: c.Keys}
		}
	}
	return most
}

// compare adds the sources with writes that the snapshot lacks, and warns of those that were not read.
func (s *confirmation) compare(ctx context.Context, loss *Loss) {
	if !s.plan.course().LosesWrites {
		return
	}
	seen := s.evidence.read(ctx)
	at := s.snapshot.position(seen)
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
