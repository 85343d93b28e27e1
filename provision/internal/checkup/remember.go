package checkup

import (
	"context"
	"errors"
	"time"

	"muster/kvserver/report"
	"muster/provision/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
)

// Remember notes in the ledger how far a cluster has come, so that a later checkup notices if all
// members are set back. It keeps the older state while a finding depends on it.
func (r *Result) Remember(s *converge.State) {
	if len(r.Findings.With(diagnosis.SetBack, diagnosis.HistoryDiffers, diagnosis.Interrupted, diagnosis.OtherCluster)) > 0 {
		return
	}
	best := -1
	for i, h := range r.Hosts {
		if m := h.Member; m.Serves && m.ClusterID != "" && m.ClusterID == h.ClusterID && m.Revision > 0 && (best < 0 || diagnosis.ByEvidence(m, r.Hosts[best].Member) > 0) {
			best = i
		}
	}
	if best >= 0 {
		told := r.Answers[best].history
		told.Revision = r.Hosts[best].Member.Revision
		remember(s, r.Hosts[best].ClusterID, told)
	}
}

// RememberVerified is Remember for a cluster that an operation has just verified. Members that
// it has started could not be compared with the ledger before. If they seem to lack writes, or do not
// answer, it keeps the ledger and returns true.
func RememberVerified(ctx context.Context, s *converge.State) (doubtful bool) {
	h := s.Hosts[0]
	known, _ := ledger.Read(s.Cluster) // empty after an error
	told, err := historyOf(ctx, h)
	clusterID := hexID(s.Roster.Views[h.Name].ClusterID)
	if err != nil {
		return !errors.Is(err, errNoRoute) || known.Ended(clusterID)
	}
	relation, _ := report.Compare(report.End(clusterID, told.Lineage), report.At(known.ClusterID, known.Lineage))
	if known.History == told.History && (relation == report.Behind || relation == report.Forked) {
		return true
	}
	return !remember(s, clusterID, told)
}

func remember(s *converge.State, clusterID string, told report.History) (current bool) {
	lineage, _ := told.Lineage.MarshalText() // it never fails
	hasLineage := len(told.Lineage.Terms) > 0
	current = true // also if the ledger cannot be opened
	s.Note(func(e *ledger.Entry) {
		if current = e.SawOn(s.Run, clusterID, told.Revision, time.Now()); !current {
			return
		}
		if e.Lineage != "" && hasLineage && e.History != told.History { // created again, with the same cluster ID
			members := e.Members
			e.End()
			e.Saw(clusterID, told.Revision, time.Now())
			e.Members = members
		}
		if hasLineage {
			e.History, e.Lineage = told.History, string(lineage)
		}
	})
	return current
}
