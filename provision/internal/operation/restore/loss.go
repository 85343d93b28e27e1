package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/datasource"
	"muster/provision/snapshot"
)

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
	return diagnosis.Extent(report.Position{Cluster: l.Origin.ClusterID, Revision: l.Snapshot.Revision}, report.Position{Cluster: l.Current.ClusterID, Revision: l.Current.Revision})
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

// Confirm shows what will be lost, and goes on only if that is accepted. Where
// there is no data, only a source with more writes needs that.
func (s *Restore) Confirm(ask func(Loss) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		loss := Loss{Cluster: s.Cluster.Name, Snapshot: s.Saved, Origin: s.Origin, Begins: s.begins(), Source: s.Source, Current: s.replaced.now}
		loss.Drill = s.Copy.Is && !s.isOfOtherName() && !s.Copy.OwnsBackup() && !slices.ContainsFunc(s.Hosts, hasDataOfOriginal)
		s.compare(ctx, &loss)
		if s.earlier.Is(phase.Restore, phase.Disrupted) {
			s.Report(engine.Warning, "confirm", "", "the hosts have changed since an interrupted restore, so this run creates another cluster; "+
				"if the first one has served, WRITES THAT ONLY THE LOST MEMBERS HAD ARE LOST")
		}
		for _, h := range s.Hosts {
			if h.Facts.Data == actual.DataFilled && s.getsData(h) {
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
		return s.Risks.Permit(ctx)
	}
}

// announce shows all harms of a new restore. The operator has agreed to those of a recovery and of an interrupted restore.
func (s *Restore) announce(ctx context.Context, replacesData bool) error {
	if !s.plan().LosesWrites {
		return s.Risks.Preview()
	}
	if err := s.foreseeNewer(ctx); err != nil {
		return err
	}
	if !replacesData {
		return s.Risks.Announce()
	}
	mayFail, unsaved := s.judgeWayBack(ctx)
	if err := s.Risks.Foresee(unsaved); err != nil {
		return err
	}
	if mayFail {
		return s.Risks.Announce(diagnosis.OnlyCopy)
	}
	return s.Risks.Announce()
}

// foreseeNewer notes the sources that have, or may have, writes which the snapshot lacks. A copy takes nothing from them.
func (s *Restore) foreseeNewer(ctx context.Context) error {
	if s.Copy.Is {
		return nil
	}
	seen := s.evidence(ctx)
	back := diagnosis.Operation{Action: diagnosis.GoBack, Snapshot: diagnosis.Restored{At: s.position(seen)}}
	return s.Risks.Foresee(diagnosis.Allow(back, seen.Evidence))
}

// permitLoss is Confirm for hosts without data. A refusal must have the loss, too, so the warning comes first.
func (s *Restore) permitLoss(ctx context.Context) error {
	if s.plan().LosesWrites && !s.Copy.Is {
		seen := s.evidence(ctx)
		if seen.OwnLedger().Deleted.IsZero() || seen.OwnLedger().Revision > s.Saved.Revision { // else it is the rollback of a reset
			s.Report(engine.Warning, "confirm", "",
				fmt.Sprintf("the snapshot ends at revision %d: ALL WRITES SINCE THEN ARE LOST", s.Saved.Revision))
		}
	}
	return s.Risks.Permit(ctx)
}

// Begins reports whether this run creates a cluster, and does not go on with that of an interrupted one.
func (s *Restore) Begins() bool { return !s.plan().Inherits }

func (s *Restore) pause() time.Duration {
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
