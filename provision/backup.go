package provision

import (
	"context"
	"sync"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// Backup saves a snapshot of the cluster on the workstation. One member that
// answers is enough, as long as the cluster has a leader. No host is changed,
// and no lock is taken.
func Backup(ctx context.Context, cluster *inventory.Cluster, o Options, place snapshot.Place) (*snapshot.Saved, error) {
	o = o.withDefaults()
	r, unreachable, err := beginAsking(ctx, "backup", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	if err := someReached(r.Run, unreachable); err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	tellUnreached(r.Run, unreachable)
	var saved *snapshot.Saved
	save := engine.Together("snapshot", func(ctx context.Context) (err error) {
		saved, err = r.Members.Save(ctx, place)
		return err
	})
	if err := r.Do(ctx, save); err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	rememberSaved(ctx, r, saved)
	return saved, nil
}

// rememberSaved notes the cluster of a snapshot in the ledger. If the ledger has another one, only
// the records of the hosts tell which of the two is the later.
func rememberSaved(ctx context.Context, s *converge.State, saved *snapshot.Saved) {
	known := collector.ReadLedger(s.Cluster)
	if known.State == collector.Failed {
		s.Report(engine.Warning, "snapshot", "", known.Error+"; "+known.Hint)
		return
	}
	if known.Value.ClusterID != saved.ClusterID {
		reached := s.Only(func(h *engine.Host) bool { return h.Remote != nil })
		if err := s.On(reached, func(h *engine.Host) error { return converge.Glance(ctx, h) }); err != nil {
			s.Log.Info("the records of the hosts cannot be read", "error", err)
		}
	}
	s.FindCopy()
	s.Note(func(e *workstation.Ledger) {
		if !e.SawOn(collector.TargetOf(s.Run).Records(), saved.ClusterID, saved.Revision) {
			s.Report(engine.Warning, "snapshot", "", "the members were rolled back: the snapshot is of cluster "+saved.ClusterID+", "+
				"which a restore has replaced; run muster status")
		}
	})
}

// beginAsking prepares a run that changes nothing and asks whoever can be
// reached. The errors say, in the order of the hosts, who cannot and why.
func beginAsking(ctx context.Context, operation string, cluster *inventory.Cluster, o Options) (*converge.State, []error, error) {
	store := Certificates(cluster, o)
	ca, client, err := store.OpenClient()
	if err != nil {
		return nil, nil, err
	}
	r, err := beginWith(store, operation, cluster, o)
	if err != nil {
		return nil, nil, err
	}
	r.Members.CA, r.Members.Client = ca, client
	return r, reach(ctx, r.Run), nil
}

// reach connects to every host, and returns who cannot be reached and why, in
// the order of the hosts.
func reach(ctx context.Context, r *engine.Run) []error {
	unreachable := make([]error, len(r.Hosts))
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		wg.Go(func() { unreachable[i] = engine.Connect(ctx, h) })
	}
	wg.Wait()
	return unreachable
}

// someReached is an error when no host can be reached.
func someReached(r *engine.Run, unreachable []error) error {
	var failed engine.Errors
	for i, h := range r.Hosts {
		if unreachable[i] == nil {
			return nil
		}
		failed = append(failed, &engine.Error{Step: "connect", Host: h.Name, Err: unreachable[i]})
	}
	return failed
}

// tellUnreached warns about the hosts an operation goes on without.
func tellUnreached(r *engine.Run, unreachable []error) {
	for i, h := range r.Hosts {
		if unreachable[i] != nil {
			r.Report(engine.Warning, "connect", h.Name, unreachable[i].Error())
		}
	}
}
