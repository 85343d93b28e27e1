package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/rotation"
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
)

// renewalSteps renew the leaves that are due. They can leave out a minority of the hosts. everywhere
// says that all leaves of all hosts are renewed.
func renewalSteps(s *converge.State, r *rotation.Rotation, due func(path string, expires time.Time) bool, everywhere bool) engine.Step {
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

// rotationSteps rotate the CA up to a phase. They need every host: a member that misses a phase is cut off from the others.
func rotationSteps(s *converge.State, r *rotation.Rotation, until pki.Phase) []engine.Step {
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
func phaseSteps(s *converge.State, r *rotation.Rotation, phase pki.Phase, steps ...engine.Step) engine.Step {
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
			fix = "the member still serves: replace the CA with its old address in the inventory, and enter the new one afterwards"
		default:
			continue
		}
		return hint.Add(fmt.Errorf("%s: %s", f.Where, f.What), fix)
	}
	return nil
}

// Renewal says which leaves are renewed. The zero value means those that
// have less than a third of their lifetime left or do not fit any more; these
// are included in any case.
type Renewal struct {
	// All leaves the client certificates that siblings share to the one without kubernetes.resources.
	All bool
	// Within includes those that expire within that time from now.
	Within time.Duration
	// Host narrows All and Within down to the leaves of one host.
	Host string
}

// dueIn lets only one of several siblings renew the leaves that they share. A later one would replace them
// again, and could not install them on the machines of the first.
func (w Renewal) dueIn(cluster *inventory.Cluster) func(path string, expires time.Time) bool {
	follows := mainSibling(cluster) != nil
	return func(path string, expires time.Time) bool {
		if w.Host != "" && !strings.HasPrefix(path, "hosts/"+w.Host+"/") {
			return false
		}
		return w.All && (!follows || strings.HasPrefix(path, "hosts/")) || time.Until(expires) < w.Within
	}
}

// mainSibling returns nil unless the cluster stores only some resources, and a sibling the rest.
func mainSibling(cluster *inventory.Cluster) *inventory.Cluster {
	for _, sibling := range cluster.Siblings() {
		if len(cluster.Resources()) > 0 && len(sibling.Resources()) == 0 {
			return sibling
		}
	}
	return nil
}

// noteShared says what remains to do for the leaves that siblings share.
func noteShared(s *converge.State) {
	inThisRun := func(c *inventory.Cluster) bool {
		return s.Cluster.Selection() != nil && slices.Contains(s.Cluster.Selection().Clusters, c)
	}
	if main := mainSibling(s.Cluster); main != nil {
		if !inThisRun(main) {
			s.Report(engine.Note, "certificates", "",
				"the client certificates are shared; muster certs renew --all --cluster "+main.Name+" renews them")
		}
		return
	}
	for _, sibling := range slices.DeleteFunc(slices.Clone(s.Cluster.Siblings()), inThisRun) {
		s.Report(engine.Note, "certificates", "", "the client certificates are shared; muster certs renew --cluster "+sibling.Name+" installs them there")
	}
}

// CertificateReport is the outcome of an operation on certificates.
type CertificateReport struct {
	Changes int
	Elapsed time.Duration
	// Phase is where the replacement of the CA has come to; pki.Settled when
	// none is under way.
	Phase  pki.Phase
	Status Status
	// Remaining are the problems that status still reports: after a renewal, and with Options.AskKubernetes after a rotation has ended.
	Remaining []Finding
}

// RotateCA replaces the CA without a pause, in phases: every member learns to
// trust a new CA beside the old one; it signs every leaf again; every
// member stops trusting the old one. The cluster is verified before and after each.
// It stops after the phase given, for what else has to be told of the new CA,
// and goes on from wherever an earlier run has stopped or was killed. With a CA
// that has expired there is no cluster to verify until it has new certificates.
//
// It is for a cluster without siblings: a CA of several is replaced in all of
// them together, see RotateSharedCA.
func RotateCA(ctx context.Context, cluster *inventory.Cluster, o Options, until pki.Phase) (*CertificateReport, error) {
	if siblings := cluster.Siblings(); len(siblings) > 0 {
		return nil, fmt.Errorf("cluster %s shares its CA with cluster %s, so the CA must be rotated in all clusters that share it together", cluster.Name, siblings[0].Name)
	}
	return rotate(ctx, cluster, o, until, false)
}

// RotateSharedCA is RotateCA for the CA of clusters that are siblings, all of
// them: a phase has ended in each before the next one begins in any. The
// reports are in the order of the clusters.
func RotateSharedCA(ctx context.Context, clusters []*inventory.Cluster, options func(*inventory.Cluster) Options, until pki.Phase) ([]*CertificateReport, error) {
	reports := make([]*CertificateReport, len(clusters))
	for _, phase := range []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping} {
		for i, c := range clusters {
			stop := phase
			if last := i == len(clusters)-1; until == "" && phase == pki.Dropping && last {
				stop = "" // nobody trusts the old CA any more
			}
			report, err := rotate(ctx, c, options(c), stop, i > 0)
			if err != nil {
				return nil, fmt.Errorf("cluster %s: %w", c.Name, err)
			}
			if earlier := reports[i]; earlier != nil {
				report.Changes += earlier.Changes
				report.Elapsed += earlier.Elapsed
			}
			reports[i] = report
		}
		if phase == until {
			break
		}
	}
	return reports, nil
}

func rotate(ctx context.Context, cluster *inventory.Cluster, o Options, until pki.Phase, follows bool) (*CertificateReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	s, err := begin("certs rotate-ca", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	r := &rotation.Rotation{State: s, Follows: follows, Prepared: o.Prepared}
	if err := s.Do(ctx, rotationSteps(s, r, until)...); err != nil {
		return nil, shared.Explain(ctx, s.Run, err)
	}
	reached, err := s.PKI.Rotation(ctx)
	if err != nil {
		return nil, err
	}
	report := &CertificateReport{Changes: s.Changes(), Elapsed: time.Since(begun), Phase: reached.Phase, Status: verified(ctx, s)}
	if report.Phase == pki.Settled { // until then status reports the rotation itself
		report.Remaining = remaining(ctx, s, o)
	}
	return report, nil
}
