package rotation

import (
	"context"
	"errors"
	"path"
	"slices"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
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
		state, err := r.pki.Rotation(ctx)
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

// MainSibling returns nil unless the cluster stores only some resources, and a sibling the rest.
func MainSibling(cluster *inventory.Cluster) *inventory.Cluster {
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
	if main := MainSibling(s.Cluster); main != nil {
		if !inThisRun(main) {
			s.Report(engine.Note, "certificates", "",
				"the client certificates are shared; muster certs renew --all --cluster "+main.Name+" renews them")
		}
		return
	}
	for _, sibling := range slices.DeleteFunc(slices.Clone(s.Cluster.Siblings()), inThisRun) {
		s.Report(engine.Note, "certificates", "",
			"the client certificates are shared; muster certs renew --cluster "+sibling.Name+" installs them there")
	}
}
