package restore

import (
	"context"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// evidence is what the hosts and the backup store say about the cluster that is replaced.
type evidence struct {
	*engine.Run
	copy     *converge.Copy
	risks    *converge.Risks
	observer *converge.Observer
	tools    *datasource.Reader
	snapshot *Snapshot

	seen *collector.Result // nil until it is read
}

// read reads the hosts and the backup store, once.
func (s *evidence) read(ctx context.Context) *collector.Result {
	if s.seen == nil {
		s.seen = s.observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Tools: s.tools})
	}
	return s.seen
}

// foreseeNewer notes the sources that have, or may have, writes which the snapshot lacks. A copy takes nothing from them.
func (s *evidence) foreseeNewer(ctx context.Context) error {
	if s.copy.Is {
		return nil
	}
	seen := s.read(ctx)
	back := diagnosis.Operation{Action: diagnosis.GoBack, Snapshot: diagnosis.Restored{At: s.snapshot.position(seen)}}
	return s.risks.Foresee(diagnosis.Allow(back, seen.Evidence))
}
