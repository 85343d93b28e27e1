package collector

import (
	"path"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

// acceptsMemory is the name in ignoreWarnings for members that a reboot erases.
const acceptsMemory = "in-memory"

// InMemory returns a finding for each directory of a member that a reboot empties, unless the inventory accepts that.
func InMemory(cluster *inventory.Cluster, want desired.Host, facts actual.Facts) (found []diagnosis.Finding) {
	if cluster.Ignores(acceptsMemory) {
		return nil
	}
	add := func(dir, content, fix string) {
		found = append(found, diagnosis.Finding{
			Where: want.Name, Code: diagnosis.HostUnfit, What: dir + " is in memory, so a reboot deletes " + content + " of this member",
			Remedy: fix + "; to accept the loss, add " + acceptsMemory + " to ignoreWarnings in the inventory",
		})
	}
	const mount = "mount a directory of a disk there, also at each boot"
	r, config, certificates := facts.Restrictions, path.Dir(want.Paths.Record), desired.PKIDir(cluster)
	if r.Data.InMemory && !facts.DataUnmounted { // the missing disk has a finding of its own
		add(want.Member.DataDir, "the data", "set server.dataDir to a directory on a disk")
	}
	if r.RecordInMemory && r.CertificatesInMemory && path.Dir(certificates) == config {
		add(config, "the certificates and the record", mount)
		return found
	}
	if r.CertificatesInMemory {
		add(certificates, "the certificates", mount)
	}
	if r.RecordInMemory {
		add(config, "the record", mount)
	}
	return found
}
