package rotation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
)

// RotateSteps rotate the CA up to a phase. They need every host: a member that misses a phase is cut off from the others.
func RotateSteps(s *converge.State, r *Rotation, until pki.Phase) []engine.Step {
	var kubernetes kube.Service
	issues := until != pki.Trusting
	drops := issues && until != pki.Issuing
	ends := drops && until != pki.Dropping
	return []engine.Step{
		engine.EachHost("connect", engine.Connect),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFacts),
		shared.LookAtAPIServersStep(s.Run),
		engine.Once("preflight", func(ctx context.Context) error {
			if err := leaveOutLost(ctx, s); err != nil {
				return err
			}
			return r.CheckMembers(ctx)
		}),
		engine.Once("new CA", r.CheckShared(until)),
		engine.Once("new CA", shared.Noting(s, &kubernetes, r.StartRotation)),
		engine.When(func() bool { return !r.HasExpired() }, healthSteps(s)),
		phaseSteps(s, r, pki.Trusting, engine.Once("trust the new CA", r.TrustNewCA)),
		engine.If(issues, phaseSteps(s, r, pki.Issuing,
			engine.Once("switch to the new CA", r.SwitchCA),
			engine.Once("take up", r.RollCertificates),
		)),
		engine.If(drops, phaseSteps(s, r, pki.Dropping,
			engine.Once("prove the new CA", r.ProveNewLeaves),
			engine.Once("drop the old CA", r.DropOldCA),
			engine.Once("look for its key", r.FindOldKeys),
		)),
		engine.If(ends, engine.Once("archive the old CA", r.EndRotation)),
		shared.StillWorksStep(s.Run, &kubernetes),
		engine.Silent(func(ctx context.Context) error { return shared.Incomplete(ctx, s) }),
	}
}

func healthSteps(s *converge.State) engine.Step {
	return engine.Group(engine.Once("ready", s.Members.AwaitReady), engine.Once("verify", s.Verifier.Verify))
}

// phaseSteps follows the steps of a phase by the verification of the cluster, and gives the kube-apiservers its files.
// With expired certificates, none of those can become ready before all of its stores have new ones.
func phaseSteps(s *converge.State, r *Rotation, phase pki.Phase, steps ...engine.Step) engine.Step {
	return engine.Later(func() engine.Step {
		// An earlier run has proved the phases before the one that it has reached.
		proved := r.CA.Phase == pki.Issuing && phase == pki.Trusting || r.CA.Phase == pki.Dropping && phase != pki.Dropping
		lacksStore := r.HasExpired() && (phase == pki.Trusting || phase == pki.Issuing && len(s.Cluster.Siblings()) > 0)
		return engine.If(!proved,
			engine.Group(steps...),
			engine.If(!r.HasExpired() || phase != pki.Trusting, healthSteps(s)),
			shared.DeliverSteps(s),
			engine.If(!lacksStore, shared.ControlPlaneStep(s.Run, s.Kubernetes.ControlPlane().LoadCA)),
		)
	})
}

// RenewalSteps renew the leaves that are due. They can leave out a minority of the hosts. everywhere
// says that all leaves of all hosts are renewed.
func RenewalSteps(s *converge.State, r *Rotation, due func(path string, expires time.Time) bool, everywhere bool) engine.Step {
	var kubernetes kube.Service
	return engine.Group(
		engine.EachHostOr("connect", connectAgain, s.Omissions.WithoutFailed),
		engine.Once("lock", s.Lock),
		shared.ReadSteps(s, "facts", converge.ReadFacts),
		engine.Once("preflight", func(ctx context.Context) error {
			if err := leaveOutLost(ctx, s); err != nil {
				return err
			}
			if err := r.LeaveOutUnfit(); err != nil {
				return err
			}
			return r.CheckMembers(ctx)
		}),
		engine.Once("certificates", shared.Noting(s, &kubernetes, r.RenewCertificates(due))),
		engine.Once("take up", r.RollCertificates),
		engine.Once("ready", s.Members.AwaitReady),
		engine.Once("verify", s.Verifier.Verify),
		shared.DeliverSteps(s),
		engine.If(everywhere, engine.Call(func(context.Context) { noteShared(s) })),
		engine.Call(func(ctx context.Context) { presentNewCertificate(ctx, s) }),
		engine.When(func() bool { return s.Kubernetes.ControlPlane().RenewsKubeadm() },
			shared.ControlPlaneStep(s.Run, func(ctx context.Context) error {
				return s.Kubernetes.ControlPlane().RenewKubeadm(ctx, r.ofKubeadm(due))
			})),
		engine.Call(func(ctx context.Context) { s.Ledger.RememberKubernetes(ctx, s.Observer.Readings) }),
		shared.StillWorksStep(s.Run, &kubernetes),
		engine.When(func() bool { return s.Omissions.Incomplete() == nil }, engine.Call(s.Baselines.Keep)),
	)
}

func connectAgain(ctx context.Context, h *engine.Host) error {
	if h.Remote != nil { // it was asked whether a renewal is due
		return nil
	}
	return engine.Connect(ctx, h)
}

// leaveOutLost lets expired certificates be renewed, and a CA without a key be replaced, although
// members are lost: replace needs valid certificates, and installs them on those hosts.
func leaveOutLost(ctx context.Context, s *converge.State) error {
	seen := shared.FindCauses(ctx, s).Evidence
	if err := shared.RefuseOtherCluster(s); err != nil {
		return err
	}
	hasKey, _ := s.PKI.HasKey()
	noKey := !hasKey && !s.Cluster.PKI.External
	if !noKey && len(s.Observer.Findings.With(diagnosis.CertificatesExpired)) == 0 {
		return nil
	}
	if noKey {
		if err := checkMoved(seen, s.Observer.Findings); err != nil {
			return engine.Local(err)
		}
	}
	for _, h := range s.Hosts {
		f, out := s.Observer.Findings.Lost(h.Name)
		if !out && noKey { // apply needs a CA that can sign the new address
			f, out = s.Observer.Findings.With(diagnosis.AddressChanged).About(h.Name)
		}
		if !out && h.Facts.Record.Reclaimed() {
			f, out = s.Observer.Findings.With(diagnosis.MemberStopped).About(h.Name)
		}
		if out {
			s.LeaveOut(h, fmt.Sprintf("this host is left out: %s; afterwards %s", f.What, f.Remedy))
		}
	}
	return nil
}

// checkMoved refuses the members with a new address that cannot be left out of the replacement of a
// CA without a key.
func checkMoved(seen diagnosis.Evidence, findings diagnosis.Findings) error {
	for _, f := range findings.With(diagnosis.AddressChanged) {
		fix := f.Remedy
		switch {
		case f.Where == diagnosis.Cluster || f.Needs != "":
		case slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.Name == f.Where && h.Serves() }):
			fix = "the member still serves: rotate the CA with its old address in the inventory, and enter the new one afterwards"
		default:
			continue
		}
		return hint.Add(fmt.Errorf("%s: %s", f.Where, f.What), fix)
	}
	return nil
}

// presentNewCertificate connects from each stacked node with the certificate of its kube-apiserver. That one keeps
// its connections, so the members would go on reporting its former certificate.
func presentNewCertificate(ctx context.Context, s *converge.State) {
	if s.Cluster.Topology != inventory.Stacked {
		return
	}
	_ = s.On(s.Hosts, func(h *engine.Host) error {
		_, _ = apiserver.Reach(ctx, h, s.Hosts, s.Desired.Bundle) // a member that is not reached has no such connection
		return nil
	})
}
