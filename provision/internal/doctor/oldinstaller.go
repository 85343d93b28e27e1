package doctor

import (
	"context"

	"muster/provision/desired"
	"muster/provision/found"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/kubeadm"
	"muster/provision/internal/olddata"
)

// oldInstaller finds the ways in which kubeadm, or the installer of an adopted etcd, can harm the
// cluster.
func (d *doctor) oldInstaller(ctx context.Context) {
	const apply = "run muster apply to correct it"
	switch change, err := kubeadm.For(d.run.Run).Compare(ctx); {
	case err != nil:
		d.warn(diagnosis.NotChecked, "cluster", "kubeadm's configuration was not checked: "+err.Error(), "run muster doctor again when Kubernetes answers")
	case change != nil:
		d.find(diagnosis.OldInstaller, "cluster", "the ConfigMap "+kubeadm.ConfigMap+" "+change.Problem, apply)
	}
	for _, h := range d.run.Hosts {
		switch problem, err := olddata.UnitProblem(ctx, h); {
		case err != nil:
			d.findError(diagnosis.NotChecked, h.Name, "", err)
		case problem != "":
			d.find(diagnosis.OldInstaller, h.Name, problem, apply+"; from now on "+olddata.KubesprayAdvice)
		}
		switch usable, err := olddata.Usable(ctx, h); {
		case err != nil:
			d.findError(diagnosis.NotChecked, h.Name, "", err)
		case usable:
			d.find(diagnosis.OldInstaller, h.Name, "etcd can start with its data from before the adoption, in "+h.Facts.Adoption.DataDir, apply)
		}
		if h.Facts.Adoption.Installer == string(found.Kubeadm) && !h.Unit().IsPod() && len(d.run.APIServers) == 0 {
			d.warn(diagnosis.NoRenewal, h.Name, "neither kubeadm nor muster renews "+desired.KubernetesCert, "list the control-plane nodes under kubernetes.apiservers, and run muster apply")
		}
	}
}
