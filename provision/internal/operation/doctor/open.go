package doctor

import (
	"path"
	"slices"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
)

// OpenPoints returns what a new cluster needs before it is left alone.
func OpenPoints(c *inventory.Cluster, expires time.Time, renewalAdvice string) diagnosis.Findings {
	open := append(remoteBackup(c), kubernetesKeys(c)...)
	if !c.PKI.External {
		fix := "copy that directory to a safe place"
		if len(c.PKI.Recipients) > 0 {
			fix = "commit and push that directory"
		}
		open = append(open, openPoint(diagnosis.CAKeyCopy, "the only copy of the CA key is in "+c.PKI.Dir, fix))
	}
	return unlessIgnored(c, append(open,
		openPoint(diagnosis.NoRenewal, "the certificates expire on "+expires.Format(time.DateOnly), renewalAdvice),
		openPoint(diagnosis.NoAlerts, "no alert tells you of a failed member", "write the files for Prometheus: muster monitoring ./monitoring")))
}

func remoteBackup(c *inventory.Cluster) diagnosis.Findings {
	const fix = "set backup.to in the inventory, and run muster apply"
	switch {
	case !c.Backup.IsScheduled() && (c.Backup == nil || c.Backup.To == ""):
		return diagnosis.Findings{openPoint(diagnosis.NoRemoteBackup, "the inventory has no backup", fix)}
	case c.Backup.To == "":
		return diagnosis.Findings{openPoint(diagnosis.NoRemoteBackup, "no backup is off the hosts: their snapshots are lost with them", fix)}
	case len(c.Hosts) == 1 && path.IsAbs(c.Backup.To): // no second host can show that it is shared
		return diagnosis.Findings{openPoint(diagnosis.NoRemoteBackup, "it is not known whether "+c.Backup.To+" is off the host",
			"mount a file server there, and add no-remote-backup to ignoreWarnings in the inventory")}
	}
	return nil
}

func kubernetesKeys(c *inventory.Cluster) diagnosis.Findings {
	hasControlPlane := c.Topology == inventory.Stacked || len(c.APIServers()) > 0
	if !hasControlPlane || !kubekeys.Wanted(c) || kubekeys.Exist(c) {
		return nil
	}
	const what = "the control-plane keys are not saved yet"
	return diagnosis.Findings{openPoint(diagnosis.NoKubernetesKeys, what, "when the control plane runs, run muster apply")}
}

func openPoint(code diagnosis.Code, what, fix string) diagnosis.Finding {
	return diagnosis.Finding{Where: diagnosis.Cluster, Code: code, Warning: true, What: what, Remedy: fix}
}

func unlessIgnored(c *inventory.Cluster, all diagnosis.Findings) diagnosis.Findings {
	return slices.DeleteFunc(all, func(f diagnosis.Finding) bool { return c.Ignores(string(f.Code)) })
}
