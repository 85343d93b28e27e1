package collector

import (
	"context"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/internal/host/baseline"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// ControlPlane tells the control plane of a cluster from others on the same machines.
type ControlPlane struct {
	Cluster *inventory.Cluster
	PKI     *pki.Store
	// IsCopy reports a cluster that has the CA of its original, and may list the machines of that one.
	IsCopy bool
}

// Read returns a machine with the kube-apiservers of the cluster, and with the controllers that may
// belong to one of them. Component.Uses decides that.
func (o ControlPlane) Read(ctx context.Context, host *remote.Host, name string) (ControlPlaneMachine, error) {
	m, err := ReadComponents(ctx, host)
	if err == nil {
		err = fillWaiting(ctx, host, m.Processes)
	}
	if err == nil {
		m.Processes, err = o.own(name, m.Processes)
	}
	m.InEngine = slices.DeleteFunc(m.InEngine, func(p Component) bool { return len(p.Endpoints(o.Cluster, name).Members) == 0 })
	for i, p := range m.Processes {
		if p.Stale() && o.pictureOf(name).Had(p.CA.Path, p.CA.Text, p.Started) {
			m.Processes[i].CA.Changed = p.Started
		}
		// This phase only changes the order of the CAs in the file, and the last one restarts the process.
		if p.Stale() && o.PKI.Exposure(desired.Certificates(o.Cluster)).Phase == pki.Issuing && p.Ask(ctx, host) == nil {
			m.Processes[i].CA.Changed = p.Started
		}
	}
	return m, err
}

func (o ControlPlane) own(machine string, all []Component) (own []Component, err error) {
	sharesCA := o.IsCopy || len(o.Cluster.Resources()) > 0
	var controllers []Component
	here := placeOf(o.Cluster, machine)
	for _, p := range all {
		p.place = here
		if p.Name != APIServer {
			controllers = append(controllers, p)
			continue
		}
		// The addresses can be those of a load balancer, or of former members.
		trusts, err := o.PKI.Ours([]byte(p.CA.Text))
		if err != nil {
			return nil, err
		}
		if len(p.Endpoints(o.Cluster, machine).Members) > 0 || !sharesCA && (trusts || p.PID == "") || len(o.Cluster.Resources()) > 0 && o.namesFormer(p) {
			own = append(own, p)
		} else {
			here.foreign = append(here.foreign, p)
		}
	}
	if len(own) == 0 && (len(here.foreign) > 0 || sharesCA) || slices.Equal(o.Cluster.Resources(), []string{"events"}) {
		return own, nil
	}
	return append(own, controllers...), nil
}

// pictureOf returns the latest picture that this workstation has of a machine.
func (o ControlPlane) pictureOf(machine string) (latest baseline.Picture) {
	for key, p := range workstation.ReadPictures(o.Cluster) {
		if strings.HasPrefix(key, machine+" ") && p.Taken.After(latest.Taken) {
			latest = p
		}
	}
	return latest
}
