package adoption

import (
	"context"
	"fmt"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
)

// PlanKubeadm returns the step that determines the change of kubeadm's configuration, for an
// adoption or for its undoing. It only reads.
func (a *Adoption) PlanKubeadm(undo bool) func(context.Context) error {
	return func(ctx context.Context) error {
		nodes := a.Only(func(h *engine.Host) bool { return a.oldCluster().adoption(h).Installer == string(oldetcd.Kubeadm) })
		a.kubeadm = kube.AdoptedKubeadm(a.Cluster, nodes)
		if undo {
			a.kubeadm = kube.ReturnedKubeadm(nodes)
		}
		switch change, err := a.kubeadm.Compare(ctx); {
		case err != nil:
			a.kubeadmChange = fmt.Sprintf("its field etcd is corrected at the end, if Kubernetes answers then (%v)", err)
		case change != nil:
			a.kubeadmChange = change.Detail
		}
		return nil
	}
}

// UpdateKubeadm sets the field etcd of the ConfigMap kubeadm-config as PlanKubeadm has determined.
// It is the last step, because Kubernetes needs a store that accepts writes.
func (a *Adoption) UpdateKubeadm(ctx context.Context) error {
	if a.kubeadmChange == "" {
		return nil
	}
	if err := a.kubeadm.Update(ctx, kube.Patience(a.Members.Ready.Timeout)); err != nil {
		return hint.Add(err, "the members serve with all data; run the same command again when Kubernetes answers, and before kubeadm upgrade or kubeadm join")
	}
	return nil
}
