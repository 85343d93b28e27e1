package doctor

import (
	"context"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
)

// kubeadmConfiguration finds settings with which kubeadm can harm the cluster.
func (d *doctor) kubeadmConfiguration(ctx context.Context) {
	switch change, err := kube.KubeadmOf(d.run.Run).Compare(ctx); {
	case err != nil:
		d.warn(diagnosis.NotChecked, "cluster", "kubeadm's configuration was not checked: "+err.Error(), "run muster doctor again when Kubernetes answers")
	case change != nil:
		d.find(diagnosis.OldInstaller, "cluster", "the ConfigMap "+kube.KubeadmConfigMap+" "+change.Problem, apply)
	}
}

// oldInstaller finds the ways in which the installer of an adopted etcd can harm the cluster.
func (d *doctor) oldInstaller(ctx context.Context, h *engine.Host) {
	switch problem, err := oldetcd.OldUnitProblem(ctx, h); {
	case err != nil:
		d.findError(diagnosis.NotChecked, h.Name, "", err)
	case problem != "":
		d.find(diagnosis.OldInstaller, h.Name, problem, apply+"; from now on "+oldetcd.KubesprayAdvice)
	}
	switch usable, err := oldetcd.OldDataUsable(ctx, h); {
	case err != nil:
		d.findError(diagnosis.NotChecked, h.Name, "", err)
	case usable:
		d.find(diagnosis.OldInstaller, h.Name, "etcd can start with its data from before the adoption, in "+h.Facts.Adoption.DataDir, apply)
	}
	if h.Facts.Adoption.Installer == string(oldetcd.Kubeadm) && !h.Unit().IsPod() && len(d.run.APIServers) == 0 {
		d.warn(diagnosis.NoRenewal, h.Name, "neither kubeadm nor muster renews "+desired.KubernetesCert, "list the control-plane nodes under kubernetes.apiservers, and run muster apply")
	}
}
