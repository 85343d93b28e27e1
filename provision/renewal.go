package provision

import (
	"path/filepath"
	"time"

	"muster/provision/internal/ledger"
	"muster/provision/inventory"
	"muster/provision/shellword"
)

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
