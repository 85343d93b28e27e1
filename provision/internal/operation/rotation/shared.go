package rotation

import (
	"context"
	"errors"
	"path"
	"slices"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

// CheckShared returns the step for a CA that an adoption has found to be that of Kubernetes, too. muster
// does not deliver files to those kube-apiservers, so a rotation must end after each phase.
func (r *Rotation) CheckShared(until pki.Phase) func(context.Context) error {
	return func(ctx context.Context) error {
		shared := r.Only(func(h *engine.Host) bool {
			trusted, err := actual.Fingerprints([]byte(h.Facts.Files[path.Join(desired.PKIDir(r.Cluster), "ca.crt")].Text))
			return err == nil && slices.Contains(trusted, h.Facts.Adoption.SharedCA)
		})
		if len(shared) == 0 {
			return nil
		}
		state, err := r.PKI.Rotation(ctx)
		if err != nil {
			return engine.Local(err)
		}
		const cause = "the CA is also that of Kubernetes, which keeps it"
		switch {
		case state.Phase == pki.Settled && until != pki.Trusting:
			return engine.Local(hint.Add(errors.New(cause+", so the kube-apiservers need new files between the phases"), "run muster certs rotate-ca --until trust"))
		case state.Phase == pki.Trusting && until != pki.Trusting && until != pki.Issuing:
			return engine.Local(hint.Add(errors.New(cause+", so the kube-apiservers need new files before the last phase"), "when they trust both CAs, run muster certs rotate-ca --until issue"))
		}
		r.Report(engine.Warning, "new CA", "", cause+"; give --etcd-cafile, --etcd-certfile and --etcd-keyfile of each kube-apiserver files of their own, and overwrite none that other flags name")
		return nil
	}
}
