package doctor

import (
	"fmt"
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
)

// renewal warns if nothing renews the certificates. It goes by the runs that have succeeded, so it
// also finds a schedule that fails.
func (d *doctor) renewal() {
	installed := slices.ContainsFunc(d.run.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
	reported := len(d.run.Observer.Findings.With(diagnosis.NoRenewal, diagnosis.RenewalOverdue)) > 0
	if installed && !reported && d.status.LacksRenewalJob() {
		what := fmt.Sprintf("nothing renews the certificates: "+
			"no job has run muster certs renew or muster heal with success in the last %d days", diagnosis.RenewalDays)
		d.warn(diagnosis.NoRenewal, "cluster", what, d.status.Setup.RenewalAdvice)
	}
}
