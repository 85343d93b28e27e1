package converge

import (
	"context"
	"fmt"
	"strings"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/kube"
)

// Certificates creates the certificates on the workstation, and judges what their installation takes from clients.
type Certificates struct {
	*engine.Run
	pki        *pki.Store
	risks      *Risks
	desired    *Desired
	approval   *Approval
	kubernetes *Kubernetes

	interims map[string]interim // by host
}

// Make creates the CA and the certificates that are missing on the workstation.
func (s *Certificates) Make(ctx context.Context) error {
	if s.approval.Plan == nil {
		s.WarnOfTrust()
	}
	spec := s.desired.certificateSpec()
	bundle, made, err := s.pki.Ensure(ctx, spec)
	if err == nil && spec.PostponeRenewal {
		err = s.warnOfPostponed()
	}
	if err == nil {
		err = s.signInterims(ctx)
	}
	if err != nil {
		return engine.Local(err)
	}
	if err := s.desired.Created(bundle, made); err != nil {
		return err
	}
	return s.CheckNames(ctx, bundle)
}

// CheckNames judges the optional names that new server certificates lack. That does not hold up the repair of a lost cluster.
func (s *Certificates) CheckNames(ctx context.Context, bundle pki.Bundle) error {
	if err := s.kubernetes.ControlPlane().CheckNames(ctx, bundle); err != nil {
		return engine.Local(err)
	}
	risks := s.judgeNames(bundle)
	if verb := diagnosis.Verb(s.Operation); len(risks) > 0 && !verb.Rebuilds() && verb != diagnosis.Adopt {
		return s.risks.Permit(ctx, risks...)
	}
	for _, risk := range risks {
		s.Report(engine.Warning, "certificates", "", risk.Error())
	}
	return nil
}

func (s *Certificates) judgeNames(bundle pki.Bundle) (risks []error) {
	for _, h := range s.Hosts {
		if names, installed := kube.LostNames(h, bundle); installed && len(names) > 0 && !h.Role.New() {
			cause := fmt.Sprintf("the new server certificate of %s lacks %s, so clients must use %s", h.Name, strings.Join(names, ", "),
				h.ClientURL())
			risks = append(risks, Risk(diagnosis.NameRemoved, cause))
		}
	}
	return risks
}

// warnOfPostponed reports the certificates that are still due for renewal.
func (s *Certificates) warnOfPostponed() error {
	_, due, err := s.pki.Examine(desired.Certificates(s.Cluster))
	if len(due) > 0 {
		s.Report(engine.Warning, "certificates", "",
			fmt.Sprintf("certificates are due for renewal (%s %s); run muster certs renew after the replacement", due[0].Path, due[0].Reason))
	}
	return err
}
