package doctor

import (
	"fmt"
	"slices"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
)

// renewalDays is the longest time between two runs of a schedule. A weekly one is enough.
const renewalDays = 8

// renewal warns if nothing renews the certificates. It goes by the runs that have succeeded, so it
// also finds a schedule that fails.
func (d *doctor) renewal() {
	installed := slices.ContainsFunc(d.run.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
	if installed && d.status.Evidence.Ledger.Err() == nil && time.Since(d.status.Ledger.RenewalRun) > renewalDays*24*time.Hour {
		d.warn(diagnosis.NoRenewal, "cluster", fmt.Sprintf("nothing on this workstation renews the certificates: neither muster certs renew nor muster heal has succeeded here in the last %d days", renewalDays), d.status.RenewalAdvice)
	}
}
