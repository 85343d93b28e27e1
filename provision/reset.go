package provision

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
	"muster/provision/internal/operation/removal"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// ErrDeclined is returned when the operator does not confirm a Reset.
var ErrDeclined = engine.ErrDeclined

// ResetOptions say what Reset removes.
type ResetOptions struct {
	// Data removes the members' data too.
	Data bool
	// Confirm is shown what will be removed, by host, and says whether to go
	// on. It is not called when there is nothing to remove. Nil to go on.
	Confirm func(removal map[string][]string) (bool, error)
	// Review, unless it is nil, is called in place of Confirm, and also learns what the removal means for the cluster.
	Review func(Outlook) (bool, error)
	// Saved, unless it is nil, gets the path of the snapshot that a Reset with Data saves first. That has every acknowledged
	// write. If it cannot be saved, the deletion is a harm for Options.Accept.
	Saved func(file string)
	// Kept, unless it is nil, is called at the end for each copy of the data that stays although Data is set.
	Kept func(KeptData)
	// Elsewhere, unless it is nil, is called at the end of a Reset if the cluster has members that the inventory lacks.
	Elsewhere func()
}

// KeptData is a copy of the data that muster does not delete, such as the scheduled snapshots of a host.
type KeptData = hostdata.Kept

// Outlook is what the removal of hosts means for their cluster.
type Outlook = hostdata.Outlook

func (o ResetOptions) removal(s *converge.State, host string) *removal.Removal {
	return &removal.Removal{State: s, Data: o.Data, Host: host, Review: o.Review}
}

func (o ResetOptions) tellKept(r *removal.Removal) {
	for _, kept := range r.Kept() {
		if o.Kept != nil {
			o.Kept(kept)
		}
	}
}

// resetSteps returns what reset does, in order.
func resetSteps(s *converge.State, o ResetOptions) []engine.Step {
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
		engine.EachHost("backups/remove", removal.RemoveBackup),
		engine.EachHost("stop", removal.StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
		engine.If(len(s.Cluster.Callers()) > 0, engine.Once("delivered files", apiserver.Remove(s.Run, s.PKI))),
		engine.If(o.Data, engine.EachHost("data", r.RemoveData)),
		engine.Call(func(context.Context) { o.tellKept(r) }),
		engine.Call(func(context.Context) { o.tellSaved(last.file) }),
		engine.Silent(func(context.Context) error { return o.endCluster(s, r) }),
	}
}

// removeSteps returns what remove does, in order.
func removeSteps(s *converge.State, o ResetOptions, host string) []engine.Step {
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
		engine.EachHost("backups/remove", removal.RemoveBackup),
		engine.EachHost("stop", removal.StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
		engine.If(o.Data, engine.EachHost("data", r.RemoveData)),
		engine.Call(func(context.Context) { o.tellKept(r) }),
		engine.Call(func(context.Context) { forgetMember(s.Ledger, host) }),
		engine.Call(s.Ledger.RememberFormer),
		shared.StillWorksStep(s.Run, &kubernetes),
	}
}

func (o ResetOptions) tellSaved(file string) {
	if file != "" && o.Saved != nil {
		o.Saved(file)
	}
}

// endCluster notes in the state file that the data is deleted. A reset with an inventory of some hosts does not end the cluster.
func (o ResetOptions) endCluster(s *converge.State, r *removal.Removal) error {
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
func spareAPIServers(ctx context.Context, r *removal.Removal) error {
	return r.On(r.APIServers, func(a *engine.Host) error {
		if len(apiserver.Delivered(a, r.PKI)) == 0 {
			return nil
		}
		if err := r.Kubernetes.ControlPlane().MayDeleteFiles(ctx, a, r.Outlived()); err != nil {
			a.CertificatesManagedElsewhere = true
			a.Warn("the certificates of the kube-apiserver stay, because " + err.Error())
		}
		return nil
	})
}

// Reset removes from the hosts what Apply has installed. Without Data the
// members' data stays, and Apply with the same inventory and certificates
// brings the cluster back. The certificates on the workstation stay in any
// case. It returns how many changes were made.
func Reset(ctx context.Context, cluster *inventory.Cluster, o Options, reset ResetOptions) (changes int, err error) {
	o = o.withDefaults()
	s, err := begin("reset", cluster, o)
	if err != nil {
		return 0, err
	}
	defer finish(s, o)
	if ca, client, err := s.PKI.OpenClient(); err == nil { // else no member can be asked
		s.Members.CA, s.Members.Client = ca, client
	}
	if len(cluster.Resources()) > 0 && len(cluster.Siblings()) == 0 {
		s.APIServers = nil // they need their certificates for the main store
	}
	return runRemoval(ctx, s.Run, resetSteps(s, reset))
}

// Remove takes one host out of a running cluster: it transfers the leadership, removes the member
// and then removes from the host what Apply has installed. The other members keep the quorum, or
// nothing is changed. The host is to be removed from the inventory afterwards. It returns how many
// changes were made.
func Remove(ctx context.Context, cluster *inventory.Cluster, o Options, host string, reset ResetOptions) (changes int, err error) {
	if _, err := Select(cluster, []string{host}); err != nil {
		return 0, err
	}
	o = o.withDefaults()
	s, err := begin("remove", cluster, o)
	if err != nil {
		return 0, err
	}
	defer finish(s, o)
	ca, client, err := s.PKI.OpenClient()
	if err != nil {
		return 0, err
	}
	s.Members.CA, s.Members.Client, s.Replaces = ca, client, []string{host}
	return runRemoval(ctx, s.Run, removeSteps(s, reset, host))
}

func runRemoval(ctx context.Context, r *engine.Run, steps []engine.Step) (changes int, err error) {
	if err = r.Do(ctx, steps...); errors.Is(err, ErrDeclined) {
		return 0, ErrDeclined
	}
	return r.Changes(), shared.Explain(ctx, r, err)
}
