package kube

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"muster/provision/base/clock"
	"muster/provision/base/reading"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// harm is a step that needs the permission of diagnosis.Allow.
type harm struct {
	diagnosis.Operation
	going []inventory.Host
	newCA []byte
	// ledger is not asked if the step cannot be a move of the whole cluster.
	ledger collector.Reading[diagnosis.Remembered]
	// amend, unless it is nil, adds what the operation itself does for a kube-apiserver before the step.
	amend func(*caller, *diagnosis.KubeServer)
}

// survey is the evidence for a step, with the processes that it describes.
type survey struct {
	diagnosis.Dependents
	callers []caller
}

func (p Plane) step(going []inventory.Host, newCA []byte) collector.Step {
	step := collector.Step{Owner: p.Owner, Members: p.Members, Going: going, NewCA: newCA}
	for _, h := range p.Run.Only(func(h *engine.Host) bool { return h.Remote != nil }) {
		step.Routes = append(step.Routes, h.Remote)
	}
	return step
}

func (p Plane) survey(ctx context.Context, h harm) survey {
	s := survey{Dependents: diagnosis.Dependents{
		Stacked: p.Run.Cluster.Topology == inventory.Stacked, Partial: len(p.Run.Cluster.Resources()) > 0, Copy: p.Owner.IsCopy, Ledger: h.ledger,
	}}
	machines, step := Machines(p.Run), p.step(h.going, h.newCA)
	var further []*engine.Host
	if h.newCA != nil { // a controller can have a kube-apiserver that the inventory does not list
		further = p.Run.Hosts
	} else if s.Stacked {
		further = p.Run.Absent
	}
	for _, m := range further {
		if !slices.Contains(machines, m) {
			machines = append(machines, m)
		}
	}
	s.Machines = make([]diagnosis.KubeMachine, len(machines))
	found := make([][]collector.Dependent, len(machines))
	var all sync.WaitGroup
	for i, m := range machines {
		all.Go(func() { s.Machines[i], found[i] = step.ReadMachine(ctx, APIServerHost(p.Run, m)) })
	}
	all.Wait()
	for i, m := range machines {
		s.Machines[i].Retires = p.retires(m)
		for j, d := range found[i] {
			server := &s.Machines[i].Servers.OrZero()[j]
			c := caller{component: component{Component: d.Component, host: m, open: server.Health.OrZero()}, stores: d.Stores, health: server.Health}
			if h.amend != nil {
				h.amend(&c, server)
			}
			s.callers = append(s.callers, c)
		}
	}
	for _, e := range p.LeftOut {
		if !slices.Contains(engine.Names(machines), e.Host) {
			unread := reading.Without[[]diagnosis.KubeServer](e.Err)
			s.Machines = append(s.Machines, diagnosis.KubeMachine{Name: e.Host, Servers: unread})
		}
	}
	return s
}

// judge reads the kube-apiservers, and asks for the permission.
func (p Plane) judge(ctx context.Context, h harm) (survey, error) {
	s := p.survey(ctx, h)
	refusal := diagnosis.Allow(h.Operation, diagnosis.Evidence{Dependents: s.Dependents})
	if query, undecided := s.leaseQuery(); refusal != nil || undecided { // the keys show which kube-apiservers use the cluster
		s.Store = p.ReadStore(ctx, query)
		refusal = diagnosis.Allow(h.Operation, diagnosis.Evidence{Dependents: s.Dependents})
	}
	p.Run.Log.Debug("read the kube-apiservers", "operation", h.Operation, "dependents", s.Dependents, "refusal", refusal)
	p.addHostKey(refusal)
	return s, cmp.Or(ctx.Err(), refusal)
}

// leaseQuery also reports whether the health check of a kube-apiserver has left open if it works.
func (s survey) leaseQuery() (q collector.LeaseQuery, undecided bool) {
	for _, c := range s.callers {
		q.Prefix = cmp.Or(q.Prefix, c.Flag("etcd-prefix"))
	}
	for _, m := range s.Machines {
		for _, server := range m.Servers.OrZero() {
			undecided = undecided || server.Undecided()
			if server.Health.Failed() {
				q.Doubted = append(q.Doubted, server.Lease)
			}
		}
	}
	return q, undecided
}

// addHostKey keeps a refused host key as the cause of a refusal, so that the command line can name muster trust.
func (p Plane) addHostKey(err error) {
	var refusal *diagnosis.Refusal
	if !errors.As(err, &refusal) || refusal.Reason != diagnosis.APIServerUnknown {
		return
	}
	for _, e := range p.LeftOut {
		if key, ok := errors.AsType[*remote.HostKeyError](e.Err); ok {
			refusal.Err = key
		}
	}
}

// guard is judge just before the step. It gives the kube-apiservers that are not ready some time, and
// warns of what a permission leaves open.
func (p Plane) guard(ctx context.Context, h harm) (survey, error) {
	noted := false
	for begun := time.Now(); ; {
		s, err := p.judge(ctx, h)
		if err == nil {
			for _, f := range s.Cautions(h.Operation) {
				p.Run.Report(engine.Warning, FollowStep, f.Where, f.What)
			}
			return s, nil
		}
		at := slices.IndexFunc(s.callers, func(c caller) bool {
			return c.host.Name != h.Machine && time.Since(begun) < min(p.timeToRecover(c), h.patience(s))
		})
		if at < 0 {
			return s, engine.Local(err)
		}
		if !noted {
			s.callers[at].host.Note("waiting: the kube-apiserver is not ready")
			noted = true
		}
		if err := clock.Pause(ctx, time.Second); err != nil {
			return s, err
		}
	}
}

// timeToRecover is how long it is worth waiting for a kube-apiserver.
func (p Plane) timeToRecover(c caller) time.Duration {
	switch {
	case c.health.Failed():
		return p.Patience
	case c.health.Absent():
		return min(reconnectTime, p.Patience)
	}
	return 0
}

// patience is short before the restart of a member, which takes seconds and may be the repair that Kubernetes waits for.
func (h harm) patience(s survey) time.Duration {
	switch {
	case h.Action != diagnosis.Interrupt || h.Machine != "":
		return math.MaxInt64
	case slices.ContainsFunc(s.callers, func(c caller) bool { return c.health.Present() }):
		return reconnectTime
	}
	return briefFailure
}

// reconnectTime covers the start of a kube-apiserver, and its next attempt to reach a member that has restarted.
const reconnectTime = time.Minute
