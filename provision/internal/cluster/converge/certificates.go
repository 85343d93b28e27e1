package converge

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/kube"
)

// Use makes a bundle the one that the hosts should have and that the members are asked with.
func (s *State) Use(bundle pki.Bundle) error {
	s.Identify(bundle)
	return s.UpdateWant()
}

// Identify is Use without a change of what the hosts should have.
func (s *State) Identify(bundle pki.Bundle) {
	s.Bundle = bundle
	s.Members.CA, s.Members.Client = bundle.CA, bundle.HealthcheckClient
}

// Created reports certificates that were created on the workstation, and uses the bundle.
func (s *State) Created(bundle pki.Bundle, made []pki.Change) error {
	for _, m := range made {
		s.Changed("certificates/created", fmt.Sprintf("created %s (%s)", m.Path, m.Reason))
	}
	return s.Use(bundle)
}

// MakeCertificates creates the CA and the certificates that are missing on the workstation.
func (s *State) MakeCertificates(ctx context.Context) error {
	if s.Plan == nil {
		s.WarnOfTrust()
	}
	spec := s.surveyor().certificateSpec()
	bundle, made, err := s.PKI.Ensure(ctx, spec)
	if err == nil && spec.PostponeRenewal {
		err = s.surveyor().warnOfPostponed()
	}
	if err == nil {
		err = s.surveyor().signInterims(ctx)
	}
	if err != nil {
		return engine.Local(err)
	}
	if err := s.Created(bundle, made); err != nil {
		return err
	}
	return s.CheckNames(ctx, bundle)
}

// CheckNames judges the optional names that new server certificates lack. That does not hold up the repair of a lost cluster.
func (s *State) CheckNames(ctx context.Context, bundle pki.Bundle) error {
	if err := s.ControlPlane().CheckNames(ctx, bundle); err != nil {
		return engine.Local(err)
	}
	risks := s.judgeNames(bundle)
	if verb := diagnosis.Verb(s.Operation); len(risks) > 0 && !verb.Rebuilds() && verb != diagnosis.Adopt {
		return s.Permit(ctx, risks...)
	}
	for _, risk := range risks {
		s.Report(engine.Warning, "certificates", "", risk.Error())
	}
	return nil
}

func (s *State) judgeNames(bundle pki.Bundle) (risks []error) {
	for _, h := range s.Hosts {
		if names, installed := kube.LostNames(h, bundle); installed && len(names) > 0 && !h.Role.New() {
			cause := fmt.Sprintf("the new server certificate of %s lacks %s, so clients must use %s", h.Name, strings.Join(names, ", "),
				h.ClientURL())
			risks = append(risks, Risk(diagnosis.NameRemoved, cause))
		}
	}
	return risks
}

// certificateSpec returns the certificates that the operation needs. A replacement postpones
// their renewal: that would restart members while the quorum depends on each of them.
func (s surveyor) certificateSpec() pki.Spec {
	spec := desired.Certificates(s.Cluster)
	spec.PostponeRenewal = len(s.Replaces) > 0
	return spec
}

// warnOfPostponed reports the certificates that are still due for renewal.
func (s surveyor) warnOfPostponed() error {
	_, due, err := s.PKI.Examine(desired.Certificates(s.Cluster))
	if len(due) > 0 {
		s.Report(engine.Warning, "certificates", "", fmt.Sprintf("certificates are due for renewal (%s %s); run muster certs renew after the replacement", due[0].Path, due[0].Reason))
	}
	return err
}

// keepRenewed keeps the certificates that kubeadm has renewed: it has the CA key of a cluster that
// it created, and uses it with a configuration that has etcd.local.
func (s surveyor) keepRenewed(h *engine.Host) {
	spec := desired.Certificates(s.Cluster)
	kept := map[string]bool{}
	for _, f := range h.Want.Files {
		stem, isCert := strings.CutSuffix(f.Path, ".crt")
		have := h.Facts.Files[f.Path].Text
		if isCert && have != "" && s.Bundle.Succeeds(spec, h.Name, path.Base(stem), []byte(have), time.Now()) {
			kept[f.Path], kept[stem+".key"] = true, true
		}
	}
	for i := range h.Want.Files {
		h.Want.Files[i].Kept = h.Want.Files[i].Kept || kept[h.Want.Files[i].Path]
	}
}
