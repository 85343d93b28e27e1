package removal

import (
	"context"
	"errors"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation"
)

// ResetSteps returns what reset does, in order.
func ResetSteps(s *converge.State, o Options) []engine.Step {
	r := o.removal(s, "")
	last := &lastSave{Removal: r}
	return []engine.Step{
		engine.EachHost("connect", engine.Connect),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		shared.LookAtAPIServersStep(s.Run),
		engine.Once("preflight", r.Preflight),
		engine.Once("survey", func(ctx context.Context) error { return errors.Join(r.AskMembers(ctx), spareAPIServers(ctx, r)) }),
		engine.Once("look", r.Look),
		engine.Once("permit", last.announce),
		engine.Once("confirm", r.Confirm(o.Confirm)),
		engine.If(o.Data, engine.Once("save", last.run)),
		engine.EachHost("backups/remove", RemoveBackup),
		engine.EachHost("stop", StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
		engine.If(len(s.Cluster.Callers()) > 0, engine.Once("delivered files", apiserver.Remove(s.Run, s.PKI))),
		engine.If(o.Data, engine.EachHost("data", r.RemoveData)),
		engine.Call(func(context.Context) { o.tellKept(r) }),
		engine.Call(func(context.Context) { o.tellSaved(last.file) }),
		engine.Silent(func(context.Context) error { return o.endCluster(s, r) }),
	}
}

// RemoveSteps returns what remove does, in order.
func RemoveSteps(s *converge.State, o Options, host string) []engine.Step {
	r := o.removal(s, host)
	var kubernetes kube.Service
	return []engine.Step{
		engine.Once("connect", s.Omissions.ConnectPresent),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("preflight", func(ctx context.Context) error {
			if err := r.Preflight(ctx); err != nil {
				return err
			}
			return checkCluster(ctx, s)
		}),
		engine.Once("look", r.Look),
		engine.Once("survey", r.AskMembers),
		engine.Once("check", r.CheckLeaving(host)),
		engine.Once("permit", r.AnnounceRemove),
		engine.Once("confirm", r.Confirm(o.Confirm)),
		engine.Once("leave", shared.Noting(s, &kubernetes, r.Leave(host))),
		engine.EachHost("backups/remove", RemoveBackup),
		engine.EachHost("stop", StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
		engine.If(o.Data, engine.EachHost("data", r.RemoveData)),
		engine.Call(func(context.Context) { o.tellKept(r) }),
		engine.Call(func(context.Context) { forgetMember(s.Ledger, host) }),
		engine.Call(s.Ledger.RememberFormer),
		shared.StillWorksStep(s.Run, &kubernetes),
	}
}

// Options are as in provision.ResetOptions.
type Options struct {
	Data      bool
	Confirm   func(removal map[string][]string) (bool, error)
	Review    func(hostdata.Outlook) (bool, error)
	Saved     func(file string)
	Kept      func(hostdata.Kept)
	Elsewhere func()
}

func (o Options) removal(s *converge.State, host string) *Removal {
	r := newRemoval(s)
	r.Data = o.Data
	r.Host = host
	r.Review = o.Review
	return r
}

func (o Options) tellKept(r *Removal) {
	for _, kept := range r.Kept() {
		if o.Kept != nil {
			o.Kept(kept)
		}
	}
}

func (o Options) tellSaved(file string) {
	if file != "" && o.Saved != nil {
		o.Saved(file)
	}
}

// endCluster notes in the state file that the data is deleted. A reset with an inventory of some hosts does not end the cluster.
func (o Options) endCluster(s *converge.State, r *Removal) error {
	elsewhere := r.Outlived() || collector.Remembered(s.Cluster).OrZero().Unlisted > 0
	if elsewhere && o.Elsewhere != nil {
		o.Elsewhere()
	}
	if !o.Data || elsewhere {
		return nil
	}
	s.Ledger.ForgetCluster()
	return s.Copy.End()
}

// checkCluster refuses hosts that have another cluster.
func checkCluster(ctx context.Context, s *converge.State) error {
	seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true})
	s.Observer.Findings = slices.DeleteFunc(seen.Findings, func(f diagnosis.Finding) bool { // a copy is no member, and needs this command
		m := seen.Of(f.Where).Facts.OrZero().Mismatch
		return m != nil && m.Copy
	})
	return shared.RefuseOtherCluster(s)
}

func forgetMember(ledger *converge.Ledger, host string) {
	ledger.UpdateMembers(func(e *workstation.Ledger) {
		e.SetMembers(slices.DeleteFunc(slices.Clone(e.Members), func(m workstation.Member) bool { return m.Name == host }))
	})
}

// spareAPIServers leaves the certificates on the machines whose kube-apiserver outlives the hosts of the inventory.
func spareAPIServers(ctx context.Context, r *Removal) error {
	return r.On(r.APIServers, func(a *engine.Host) error {
		if len(apiserver.Delivered(a, r.pki)) == 0 {
			return nil
		}
		if err := r.kubernetes.ControlPlane().MayDeleteFiles(ctx, a, r.Outlived()); err != nil {
			a.CertificatesManagedElsewhere = true
			a.Warn("the certificates of the kube-apiserver stay, because " + err.Error())
		}
		return nil
	})
}
