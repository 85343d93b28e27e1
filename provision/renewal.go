package provision

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/inventory"
	"muster/provision/shellword"
)

// renewalDays is the longest time between two runs of a schedule. A weekly one is enough.
const renewalDays = 8

func noteRenewalRun(cluster *inventory.Cluster, o Options) {
	ledger.Note(cluster, o.withDefaults().Log, func(e *ledger.Entry) { e.RenewalRun = time.Now().UTC().Truncate(time.Second) })
}

// RenewalAdvice says how to keep the certificates of a cluster from expiring.
func RenewalAdvice(cluster *inventory.Cluster) string {
	if cluster.PKI.External {
		return "have your CA sign the requests of muster certs csr in time, and install the certificates with muster certs renew"
	}
	file := filepath.Join(cluster.Dir(), filepath.Base(cluster.File()))
	how := "run this every day, from cron or a timer"
	if len(cluster.PKI.Recipients) > 0 {
		how += ", with the key of a recipient in MUSTER_CA_IDENTITY"
	}
	return how + ": " + shellword.Join("muster", "certs", "renew", "-f", file, "--cluster", cluster.Name)
}

// renewal warns if nothing renews the certificates. It goes by the runs that have succeeded, so it
// also finds a schedule that fails.
func (d *doctor) renewal() {
	installed := slices.ContainsFunc(d.run.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
	known, _ := ledger.Read(d.run.Cluster) // without a ledger no run is known
	if installed && time.Since(known.RenewalRun) > renewalDays*24*time.Hour {
		d.warn(diagnosis.NoRenewal, "cluster", fmt.Sprintf("nothing on this workstation renews the certificates: neither muster certs renew nor muster heal has succeeded here in the last %d days", renewalDays), RenewalAdvice(d.run.Cluster))
	}
}
