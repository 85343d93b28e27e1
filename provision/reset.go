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

// resetSteps returns what Reset does, in order.
func resetSteps(o ResetOptions, last *lastSave) []engine.Step {
	r := last.Removal
	look, _ := shared.APIServerSteps(r.State)
	steps := append([]engine.Step{
		engine.EachHost("connect", engine.Connect),
		engine.Once("lock", r.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
	}, look...)
	steps = append(steps,
		engine.Once("preflight", r.Preflight),
		engine.Once("survey", func(ctx context.Context) error {
			return errors.Join(r.AskMembers(ctx), spareAPIServers(ctx, r))
		}),
		engine.Once("look", r.Look),
		engine.Once("permit", last.announce),
		engine.Once("confirm", r.Confirm(o.Confirm)),
	)
	if o.Data {
		steps = append(steps, engine.Once("save", last.run))
	}
	steps = append(steps,
		engine.EachHost("backups/remove", removal.RemoveBackup),
		engine.EachHost("stop", removal.StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
	)
	if len(look) > 0 {
		steps = append(steps, engine.Once("delivered files", apiserver.Remove(r.Run, r.PKI)))
	}
	if o.Data {
		steps = append(steps, engine.EachHost("data", r.RemoveData))
	}
	return steps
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
	r := reset.removal(s, "")
	last := &lastSave{Removal: r}
	if err := r.Do(ctx, resetSteps(reset, last)...); err != nil {
		if errors.Is(err, ErrDeclined) {
			return 0, ErrDeclined
		}
		return r.Changes(), shared.WithJournals(ctx, r.Run, err)
	}
	reset.tellKept(r)
	if last.file != "" && reset.Saved != nil {
		reset.Saved(last.file)
	}
	// A reset with an inventory of some hosts does not end the cluster.
	elsewhere := r.Outlived() || collector.Remembered(cluster).OrZero().Unlisted > 0
	if elsewhere && reset.Elsewhere != nil {
		reset.Elsewhere()
	}
	if reset.Data && !elsewhere {
		s.Ledger.ForgetCluster()
		return r.Changes(), s.Copy.End()
	}
	return r.Changes(), nil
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
	r := reset.removal(s, host)
	var kubernetes kube.Service
	steps := []engine.Step{
		engine.Once("connect", s.Omissions.ConnectPresent),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("preflight", func(ctx context.Context) error {
			if err := r.Preflight(ctx); err != nil {
				return err
			}
			s.Observer.Findings = s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true}).Findings
			s.Observer.Findings = slices.DeleteFunc(s.Observer.Findings, func(f diagnosis.Finding) bool {
				// a copy is no member, and needs this command
				m := s.Observer.Readings.Of(f.Where).Facts.OrZero().Mismatch
				return m != nil && m.Copy
			})
			return shared.RefuseOtherCluster(s)
		}),
		engine.Once("look", r.Look),
		engine.Once("survey", r.AskMembers),
		engine.Once("check", r.CheckLeaving(host)),
		engine.Once("permit", r.AnnounceRemove),
		engine.Once("confirm", r.Confirm(reset.Confirm)),
		engine.Once("leave", shared.Noting(s, &kubernetes, r.Leave(host))),
		engine.EachHost("backups/remove", removal.RemoveBackup),
		engine.EachHost("stop", removal.StopMember),
		engine.EachHost("files/remove", r.RemoveFiles),
	}
	if reset.Data {
		steps = append(steps, engine.EachHost("data", r.RemoveData))
	}
	if err := r.Do(ctx, steps...); err != nil {
		if errors.Is(err, ErrDeclined) {
			return 0, ErrDeclined
		}
		return r.Changes(), shared.WithJournals(ctx, r.Run, err)
	}
	reset.tellKept(r)
	s.Ledger.UpdateMembers(func(e *workstation.Ledger) {
		e.SetMembers(slices.DeleteFunc(slices.Clone(e.Members), func(m workstation.Member) bool { return m.Name == host }))
	})
	s.Ledger.RememberFormer(ctx)
	return r.Changes(), shared.StillWorks(ctx, s, kubernetes)
}
