package kube

import (
	"context"
	"fmt"
	"slices"

	"muster/pki"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/evidence"
	"muster/provision/pemfile"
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
		if c.Action == plan.Restart && c.Name == evidence.APIServer {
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

// clients returns the running kube-apiservers, also those on controllers that the inventory does not list as such.
func (p Plane) clients(ctx context.Context) ([]component, error) {
	machines := Machines(p.Run)
	servers, _, err := p.read(ctx, append(machines, p.Run.Only(func(h *engine.Host) bool { return !slices.Contains(machines, h) })...))
	return slices.DeleteFunc(servers, func(c component) bool { return c.PID == "" }), err
}

func lockOut(c component, cause, fix string) error {
	return engine.Local(hint.Add(fmt.Errorf("the next phase would lock out %s: %s", c, cause), fix+"; then run muster certs rotate-ca to continue"))
}

// RequireTrust returns an error if a kube-apiserver would refuse the certificates of a CA.
func (p Plane) RequireTrust(ctx context.Context, ca []byte) error {
	servers, err := p.clients(ctx)
	for _, c := range servers {
		switch {
		case len(pki.NameCAs(ca, []byte(c.CA.Text))) > 0:
			return lockOut(c, c.CA.Path+" lacks the new CA", fmt.Sprintf("give each kube-apiserver the CAs in %s/ca.crt, and restart it", p.Run.Cluster.PKI.Dir))
		case c.Stale():
			return lockOut(c, "it started before "+c.CA.Path+" got the new CA", "restart that kube-apiserver")
		}
	}
	for _, text := range p.inEngines(ctx, "give it the files of muster certs export --for kube-apiserver DIR, and restart it") {
		p.Run.Report(engine.Warning, Step, "", text)
	}
	if err == nil && len(Machines(p.Run))+len(servers) == 0 {
		p.Run.Report(engine.Note, Step, "", "muster knows no kube-apiserver of this cluster; if there is one, it needs the new ca.crt and a restart")
	}
	return err
}

// RequireCertificates returns an error if the members would refuse a kube-apiserver when they trust only one CA.
func (p Plane) RequireCertificates(ctx context.Context, ca []byte) error {
	servers, err := p.clients(ctx)
	for _, c := range servers {
		if !signs(ca, []byte(c.Client.Text)) {
			return lockOut(c, c.Client.Path+" is not from the new CA", "give each kube-apiserver the files of muster certs export --for kube-apiserver DIR")
		}
	}
	return err
}

func signs(ca, chain []byte) bool {
	signer, cert := pemfile.Leaf(ca), pemfile.Leaf(chain)
	return signer != nil && cert != nil && cert.CheckSignatureFrom(signer) == nil
}
