package provision

import (
	"path/filepath"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/converge"
	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/shellword"
)

func noteRenewalRun(cluster *inventory.Cluster, o Options) {
	workstation.NoteInLedger(cluster, o.withDefaults().Log, func(e *workstation.Ledger) { e.RenewalRun = time.Now().UTC().Truncate(time.Second) })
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

// warnOfCA tells a scheduled renewal what it cannot repair: a CA that ends, or has no key.
func warnOfCA(s *converge.State) error {
	in, err := s.PKI.Inspect(desired.Certificates(s.Cluster))
	if err != nil {
		return err
	}
	for _, f := range s.Findings.With(diagnosis.CAKeyMissing) {
		s.Report(engine.Warning, "certificates", "", f.What+"; "+f.Remedy)
	}
	for _, c := range in.Certificates {
		if c.Role == pki.CA && len(c.Problems) > 0 {
			s.Report(engine.Warning, "certificates", "", c.Path+": "+strings.Join(c.Problems, "; "))
		}
	}
	return nil
}
