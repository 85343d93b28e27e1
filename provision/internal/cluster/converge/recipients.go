package converge

import (
	"context"
	"fmt"
	"path/filepath"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/plan"
)

// planSharing adds the changes of the recipients to a plan.
func (s *Certificates) planSharing(p *plan.Plan) error {
	change, err := s.pki.Sharing(desired.Certificates(s.Cluster))
	if err != nil {
		return engine.Local(err)
	}
	p.Recipients = s.Cluster.PKI.Recipients
	add := func(action plan.Action, kind plan.Kind, name string, details ...string) {
		p.Changes = append(p.Changes, plan.Change{Action: action, Kind: kind, Name: name, Details: details, Shared: len(s.Cluster.Siblings()) > 0})
	}
	for _, r := range change.Added {
		add(plan.Add, plan.Recipient, r.String())
	}
	for _, r := range change.Removed {
		add(plan.Remove, plan.Recipient, r.String(), s.afterRemoval())
	}
	if change.Pending { // without its path, which differs between checkouts
		add(plan.Update, plan.Directory, filepath.Base(s.Cluster.PKI.Dir), "all private keys are encrypted for pki.recipients")
	} else if s.pki.Exposure(desired.Certificates(s.Cluster)).Unencrypted {
		add(plan.Update, plan.Directory, filepath.Base(s.Cluster.PKI.Dir), "the saved control-plane keys are encrypted like the CA key")
	}
	return nil
}

func (s *Certificates) afterRemoval() string {
	begun := s.pki.Exposure(desired.Certificates(s.Cluster)).Phase != pki.Settled
	text := "this key can still decrypt earlier copies of the directory, so replace "
	if kubekeys.Exist(s.Cluster) {
		text += "the control-plane keys as its manual describes, and "
	}
	return text + diagnosis.Replacement(s.Cluster.PKI.External, begun)
}

// Share encrypts the keys on the workstation for the recipients of the inventory.
func (s *Certificates) Share(ctx context.Context) error {
	change, err := s.pki.Share(ctx, desired.Certificates(s.Cluster))
	if err != nil {
		return engine.Local(err)
	}
	for _, r := range change.Added {
		s.Changed("certificates", fmt.Sprintf("added the recipient %s", r))
	}
	for _, r := range change.Removed {
		s.Changed("certificates", fmt.Sprintf("removed the recipient %s", r))
		s.Report(engine.Warning, "certificates", "", fmt.Sprintf("%s: %s", r, s.afterRemoval()))
	}
	if change.Pending {
		s.Changed("certificates", fmt.Sprintf("encrypted the keys in %s for pki.recipients; commit the directory", s.Cluster.PKI.Dir))
	}
	s.encryptKubernetesKeys(ctx)
	return nil
}

// encryptKubernetesKeys only warns: a missing passphrase must not keep a cluster from being repaired, and status reports the keys.
func (s *Certificates) encryptKubernetesKeys(ctx context.Context) {
	switch changed, err := s.pki.EncryptKubernetesKeys(ctx); {
	case err != nil:
		text := fmt.Sprintf("the saved control-plane keys are still not encrypted: %v; %s", err, hint.Of(err))
		s.Report(engine.Warning, "certificates", "", text)
	case changed:
		s.Changed("certificates", "encrypted the saved control-plane keys like the CA key; replace your copies of "+s.Cluster.PKI.Dir)
	}
}
