package doctor

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/apiserver"
	"muster/provision/plan"
)

// reachAPIServers reads the facts of the machines with a kube-apiserver.
func (d *doctor) reachAPIServers(ctx context.Context) {
	var wg sync.WaitGroup
	for _, a := range d.run.APIServers {
		if cmp.Or(a.Controller(), a).Remote == nil { // status has tried it, and has a finding
			continue
		}
		wg.Go(func() {
			if err := apiserver.Look(ctx, a); err != nil {
				d.findError(diagnosis.HostUnreachable, a.Name, "", err)
			}
		})
	}
	wg.Wait()
}

// fromAPIServers asks the members that run from the machines with a
// kube-apiserver, as that would, and looks at what it would do so with.
func (d *doctor) fromAPIServers(ctx context.Context, in *pki.Inspection) {
	running := map[string]bool{}
	for _, h := range d.run.Hosts {
		running[h.Name] = h.Remote != nil && h.Facts.Unit.Active == "active"
	}
	var wg sync.WaitGroup
	for _, a := range d.run.APIServers {
		if a.Remote == nil {
			continue
		}
		wg.Go(func() {
			missing := func(c plan.Change) bool { return c.Kind != plan.Directory }
			if changes := (planning.Host{Want: apiserver.Want(a, in.Bundle), Have: a.Facts}).CompareFiles(); slices.ContainsFunc(changes, missing) {
				d.find(diagnosis.CertificateWrong, a.Name, "the certificates for its kube-apiserver differ from those of the cluster", "run muster plan to see the differences, and muster apply to install the certificates")
			}
			unreached, err := apiserver.Reach(ctx, a, d.run.Hosts, in.Bundle)
			if err != nil {
				d.find(diagnosis.NotChecked, a.Name, "cannot check whether the members are reachable from this host: "+err.Error(), "run muster certs check")
			}
			for _, u := range unreached {
				if running[u.Member] {
					d.find(diagnosis.PortClosed, a.Name+" -> "+u.Member, "the member cannot be used from this host: "+u.Err.Error(), u.Remedy())
				}
			}
		})
	}
	wg.Wait()
}
