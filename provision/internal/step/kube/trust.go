package kube

import (
	"context"
	"fmt"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/plan"
)

// PlanAPIServers returns the changes of PlanLists. With restarts it adds one for each kube-apiserver whose CA file
// has changed, or is among the changes.
func (p Plane) PlanAPIServers(ctx context.Context, changes []plan.Change, restarts bool) []plan.Change {
	readable := slices.DeleteFunc(Machines(p.Run), func(h *engine.Host) bool { return h.Remote == nil || h.Remote.Privilege().Problem != "" })
	servers := p.readOrWarn(ctx, "plan", readable)
	planned := p.planLists(ctx, servers)
	for _, c := range servers {
		written := slices.ContainsFunc(changes, func(w plan.Change) bool {
			return w.Host == c.host.Name && w.Task == plan.WriteFile && w.Name == c.CA.Path
		})
		if restarts && c.Supervised() && (written || c.Stale()) {
			planned = append(planned, plan.Change{
				Host: c.host.Name, Action: plan.Restart, Kind: plan.Service, Name: c.Name, Details: []string{"it reads " + c.CA.Path + " only when it starts"},
			})
		}
	}
	return planned
}

func (p Plane) readOrWarn(ctx context.Context, step string, machines []*engine.Host) []component {
	servers, _, err := p.read(ctx, machines)
	if err != nil {
		p.Run.Report(engine.Warning, step, "", "it is not known whether a kube-apiserver needs a restart: "+err.Error())
	}
	return servers
}

// RestartPlanned makes the restarts of PlanAPIServers.
func (p Plane) RestartPlanned(ctx context.Context, changes []plan.Change) error {
	var planned []string
	for _, c := range changes {
		if c.Action == plan.Restart && c.Name == collector.APIServer {
			planned = append(planned, c.Host)
		}
	}
	if len(planned) == 0 {
		return nil
	}
	servers, _, err := p.read(ctx, Machines(p.Run))
	if err != nil {
		return err
	}
	return p.restartStale(ctx, servers, planned)
}

// LoadCA restarts the kube-apiservers whose CA file has changed, and waits until all are ready.
func (p Plane) LoadCA(ctx context.Context) error {
	return p.restartStale(ctx, p.readOrWarn(ctx, Step, Machines(p.Run)), engine.Names(Machines(p.Run)))
}

// restartStale also waits for the other kube-apiservers, or each repetition of a failed run would end one more.
func (p Plane) restartStale(ctx context.Context, servers []component, machines []string) (err error) {
	for _, c := range brokenFirst(ctx, servers) {
		switch {
		case !c.Stale():
			err = p.await(ctx, c, "")
		case c.Supervised() && slices.Contains(machines, c.host.Name):
			err = p.restart(ctx, c)
		default:
			c.host.Warn(fmt.Sprintf("restart the kube-apiserver (process %s): it reads %s only when it starts", c.PID, c.CA.Path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// BeforeCAChange returns an error if diagnosis.SwitchCA or diagnosis.DropCA could lock out a kube-apiserver.
func (p Plane) BeforeCAChange(ctx context.Context, action diagnosis.Action, newCA []byte, prepared []string) error {
	s, err := p.guard(ctx, harm{Operation: diagnosis.Operation{Action: action, Vouched: prepared}, newCA: newCA})
	if err != nil || action != diagnosis.SwitchCA {
		return err
	}
	for _, text := range p.inEngines(ctx, "give it the files of muster certs export --for kube-apiserver DIR, and restart it") {
		p.Run.Report(engine.Warning, Step, "", text)
	}
	if len(Machines(p.Run))+len(s.callers) == 0 {
		p.Run.Report(engine.Note, Step, "", "muster knows no kube-apiserver of this cluster; if there is one, it needs the new ca.crt and a restart")
	}
	return nil
}

// MayDeleteFiles returns why a machine must keep the certificates of its kube-apiserver when the hosts of the
// inventory are reset, or nil. The argument former is that of diagnosis.Dependents.
func (p Plane) MayDeleteFiles(ctx context.Context, a *engine.Host, former bool) error {
	seen := diagnosis.Dependents{
		Copy: p.Owner.IsCopy, Former: former, Ledger: collector.Remembered(p.Run.Cluster),
		Machines: []diagnosis.KubeMachine{p.step(p.Run.Cluster.Hosts, nil).ReadUsers(ctx, a.Remote, a.Name)},
	}
	return diagnosis.Allow(diagnosis.Operation{Action: diagnosis.DeleteFiles}, diagnosis.Evidence{Dependents: seen})
}
