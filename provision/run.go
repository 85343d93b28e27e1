package provision

import (
	"context"
	"sync"
	"time"

	"muster/pki"
	"muster/provision/base/meter"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// begin prepares an operation that uses the keys in the certificate directory. It does not connect
// to a host yet.
func begin(operation string, cluster *inventory.Cluster, o Options) (*converge.State, error) {
	store := Certificates(cluster, o)
	if err := store.Unlock(desired.Certificates(cluster)); err != nil {
		return nil, err
	}
	return beginWith(store, operation, cluster, o)
}

// beginWithoutKeys prepares an operation that needs only SSH.
func beginWithoutKeys(operation string, cluster *inventory.Cluster, o Options) (*converge.State, error) {
	return beginWith(Certificates(cluster, o), operation, cluster, o)
}

func beginWith(store *pki.Store, operation string, cluster *inventory.Cluster, o Options) (*converge.State, error) {
	r := &engine.Run{Operation: operation, Cluster: cluster, Reporter: o.Reporter, Log: o.Log, Concurrency: o.Concurrency}
	r.Explain = explainer(r)
	r.LockTimeout = o.LockTimeout
	r.Reason, r.Script = o.Reason, engine.Script(o.Script)
	if o.Fleet != nil {
		r.Dialer = o.Fleet.dialer
		return o.accepting(converge.New(r, store, o.Fleet.programs, o.readyTimeout(cluster)))
	}
	if cluster.Practice { // each backup verify has a new host, whose entry would stay
		o.SSH.CacheDir = ""
	}
	dialer, err := remote.NewDialer(o.SSH)
	if err != nil {
		return nil, err
	}
	r.Dialer = dialer
	return o.accepting(converge.New(r, store, newPrograms(o), o.readyTimeout(cluster)))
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

// withReachable reads the facts of the hosts that can be reached, and calls do with those. It
// takes no lock and runs no hook.
func withReachable(ctx context.Context, operation string, cluster *inventory.Cluster, o Options, do func(*converge.State) error) error {
	o = o.withDefaults()
	o.Reporter = onlyProgress{o.Reporter}
	s, err := beginWithoutKeys(operation, cluster, o)
	if err != nil {
		return err
	}
	defer finish(s, o)
	unreachable := reach(ctx, s.Run)
	if err := someReached(s.Run, unreachable); err != nil {
		return withJournals(ctx, s.Run, err)
	}
	for i, h := range s.Hosts {
		if unreachable[i] != nil {
			s.LeaveOut(h, unreachable[i].Error())
		}
	}
	if err := s.DoWithin(ctx, engine.EachHost("look", converge.ReadFacts)); err != nil {
		return withJournals(ctx, s.Run, err)
	}
	return do(s)
}

// finish runs the hooks after an operation and closes its connections. The operation is over:
// a connection that does not close cleanly is only logged.
func finish(s *converge.State, o Options) {
	s.EndRecord(s.Omissions.Incomplete() != nil)
	s.AfterHooks()
	if err := s.Close(); err != nil {
		s.Log.Debug("close the connections", "error", err)
	}
	if o.Fleet != nil {
		return
	}
	if err := s.Dialer.Close(); err != nil {
		s.Log.Debug("close the bastions", "error", err)
	}
}

// metered returns a context in which long passes on the workstation are reported.
func metered(ctx context.Context, o Options) context.Context {
	reporter := o.withDefaults().Reporter
	return meter.With(ctx, func(text string) {
		reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Progress, Step: "snapshot", Text: text})
	})
}

// onlyProgress is the reporter for work before an operation, whose steps are of no interest.
type onlyProgress struct{ next engine.Reporter }

// Report implements engine.Reporter.
func (r onlyProgress) Report(e engine.Event) {
	if e.Kind == engine.Progress {
		r.next.Report(e)
	}
}
