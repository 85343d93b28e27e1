package converge

import (
	"context"
	"slices"
	"strconv"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/workstation"
)

// Ledger records how far the cluster has come, in the state file of the workstation and on the hosts.
type Ledger struct {
	*engine.Run
	members  *membership.Cluster
	copy     *Copy
	observer *Observer
}

// Remember notes in the ledger how far a cluster has come, so that a later command notices if all
// members are set back. It keeps the older state while a finding depends on it.
func (s *Ledger) Remember(ctx context.Context, r *collector.Result) {
	if r.Ledger.Failed() || len(r.Findings.Having(diagnosis.KeepsLedger)) > 0 {
		return
	}
	var best *diagnosis.Host
	for i := range r.Hosts {
		h := &r.Hosts[i]
		isOwnCluster := h.Answers() && h.Facts.Is(func(f diagnosis.Facts) bool { return f.ClusterID == h.AnsweredCluster() })
		if h.Serves() && isOwnCluster && h.Revision() > 0 && (best == nil || diagnosis.ByEvidence(h, best) > 0) {
			best = h
		}
	}
	if best != nil {
		told := best.History.OrZero()
		told.Revision = best.Revision()
		s.rememberHistory(ctx, best.AnsweredCluster(), told)
		s.RememberKubernetes(ctx, r)
	}
}

// RememberKubernetes notes which Kubernetes a cluster holds, unless the ledger has one that is lost. The result may be nil.
func (s *Ledger) RememberKubernetes(ctx context.Context, r *collector.Result) {
	if r == nil || !r.KubeIdentity.Present() {
		return
	}
	held := r.KubeIdentity.OrZero()
	lost := held.Known.Created != 0 && !held.Known.Is(held.Kubernetes)
	onHosts := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Facts.LastSeen.Kubernetes.Created != 0 })
	nothingNew := held.Created == 0 && r.Ledger.OrZero().Kubernetes.Created == 0 && !onHosts
	if lost || nothingNew {
		return
	}
	s.Update(func(e *workstation.Ledger) {
		if e.ClusterID == held.ClusterID {
			e.Kubernetes = workstation.Kubernetes(held.Kubernetes)
		}
	})
	s.noteOnHosts(ctx, func(_ *engine.Host, seen *actual.LastSeen) bool {
		kept := diagnosis.Kubernetes(seen.Kubernetes)
		same := seen.ClusterID == held.ClusterID && kept.Is(held.Kubernetes)
		if same && held.Seen.Sub(kept.Seen) < lastSeenEvery {
			return false
		}
		*seen = seen.Of(held.ClusterID)
		seen.Kubernetes = actual.Kubernetes(held.Kubernetes)
		return true
	})
}

// lastSeenEvery spares a status that runs every minute its writes to the hosts.
const lastSeenEvery = time.Hour

// RememberRenewal notes that the renewal cron job has left no certificate due.
func (s *Ledger) RememberRenewal(ctx context.Context) {
	now := time.Now().UTC().Truncate(time.Second)
	s.Update(func(e *workstation.Ledger) { e.RenewalRun = now })
	s.noteOnHosts(ctx, func(_ *engine.Host, seen *actual.LastSeen) bool {
		due := now.Sub(seen.RenewalRun) >= lastSeenEvery
		seen.RenewalRun = now
		return due
	})
}

// noteOnHosts writes the record of each host for which change returns true. One host is enough for the
// next reader, so a failure is no error.
func (s *Ledger) noteOnHosts(ctx context.Context, change func(*engine.Host, *actual.LastSeen) bool) {
	_ = s.On(slices.Concat(s.Hosts, s.Absent), func(h *engine.Host) error { // remove goes on without the hosts that stay
		seen := h.Facts.LastSeen
		writable := h.Remote != nil && h.Remote.Privilege().Problem == "" && h.Facts.Record.ClusterID != "" && !seen.IsNewer()
		if !writable || !change(h, &seen) {
			return nil
		}
		if _, err := h.Remote.Run(ctx, seen.Store(h.Want.Paths.LastSeen)); err != nil {
			s.Log.Debug("record what was last seen", "host", h.Name, "error", err)
			return nil
		}
		h.MarkLastSeen(seen)
		return nil
	})
}

// RememberVerified is Remember for a cluster that an operation has just verified. Members that
// it has started could not be compared with the ledger before. If they seem to lack writes, or do not
// answer, it keeps the ledger and returns true.
func (s *Ledger) RememberVerified(ctx context.Context) (doubtful bool) {
	h := s.Hosts[0]
	known, history := collector.ReadLedger(s.Cluster).OrZero(), collector.ReadHistory(ctx, collector.TargetHost(h))
	known.UseHosts(collector.TargetOf(s.Run).Records())
	s.RememberFormer(ctx)
	told := history.OrZero()
	clusterID := strconv.FormatUint(s.observer.Roster.Views[h.Name].ClusterID, 16)
	if !history.Present() {
		return history.Failed() || known.Ended(clusterID)
	}
	relation, _ := report.Compare(report.End(clusterID, told.Lineage), report.At(known.ClusterID, known.Lineage))
	if known.History == told.History && (relation == report.Behind || relation == report.Forked) {
		return true
	}
	return !s.rememberHistory(ctx, clusterID, told)
}

func (s *Ledger) rememberHistory(ctx context.Context, clusterID string, told report.History) (current bool) {
	lineage, _ := told.Lineage.MarshalText() // it never fails
	hasLineage := len(told.Lineage.Terms) > 0
	current = true // also if the ledger cannot be opened
	s.Update(func(e *workstation.Ledger) {
		if current = e.SawOn(collector.TargetOf(s.Run).Records(), clusterID, told.Revision); !current {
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
	if !current {
		return false
	}
	now := actual.Progress{Revision: told.Revision, Seen: time.Now().UTC()}
	if hasLineage {
		now.History, now.Lineage = told.History, string(lineage)
	}
	s.noteOnHosts(ctx, func(h *engine.Host, seen *actual.LastSeen) bool {
		kept := workstation.Host{Record: h.Facts.Record, LastSeen: *seen}.Progress(clusterID)
		if h.Facts.Record.ClusterID != clusterID || now.Revision <= kept.Revision {
			return false
		}
		*seen = seen.Of(clusterID)
		seen.Progress = now
		return true
	})
	return true
}

// ForgetCluster notes that the operator has given up the data of the cluster. A ledger that cannot be read stays as it is.
func (s *Ledger) ForgetCluster() {
	if collector.ReadLedger(s.Cluster).OrZero().ClusterID != "" {
		s.UpdateMembers((*workstation.Ledger).Delete)
	}
}
