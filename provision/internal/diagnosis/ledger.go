package diagnosis

import (
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/catalog"
	"muster/provision/internal/workstation"
)

// OwnLedger returns the ledger. It is zero if that describes another cluster of the same name, or cannot be read.
func (e Evidence) OwnLedger() workstation.Ledger {
	if ledger, ok := e.Ledger.Get(); ok && e.ownsLedger() {
		return ledger
	}
	return workstation.Ledger{}
}

func (e Evidence) ownsLedger() bool { return !e.Setup.ForeignLedger && len(e.laterCluster()) == 0 }

// laterCluster returns the endpoints of a later cluster of this name, if the ledger describes that one.
func (e Evidence) laterCluster() (endpoints []string) {
	ledger, ok := e.Ledger.Get()
	if !ok || e.Setup.ForeignLedger {
		return nil
	}
	superseded := false
	for _, h := range e.Hosts {
		facts, examined := h.Facts.Get()
		if ledger.Has(h.ClientURL) || examined && facts.ClusterID == ledger.ClusterID {
			return nil
		}
		superseded = superseded || examined && h.Serves() && slices.Contains(ledger.Replaced, facts.ClusterID)
	}
	if !superseded {
		return nil
	}
	for _, m := range ledger.Members {
		endpoints = append(endpoints, m.ClientURL)
	}
	return endpoints
}

// Records returns what the members, the hosts and the state file say of the identity of the cluster.
func (e Evidence) Records() catalog.Records {
	ledger := e.OwnLedger()
	records := catalog.Records{Ledger: catalog.Record{ClusterID: ledger.ClusterID, Since: ledger.Since, Replaces: ledger.Replaced}}
	for _, h := range e.Hosts {
		var record catalog.Record
		if facts, ok := h.Facts.Get(); ok {
			record = catalog.Record{ClusterID: facts.ClusterID, Since: facts.Joined, Foreign: facts.Mismatch != nil}
			if !facts.Unfinished.NoHistory {
				record.Replaces = facts.Replaces
			}
		}
		if records.Serving == "" && h.Serves() {
			records.Serving = h.AnsweredCluster()
		}
		records.Hosts = append(records.Hosts, record)
	}
	return records
}

// lineageInLedger returns the history that the workstation has last seen.
func lineageInLedger(c *cluster) report.Lineage { return report.At("", c.ledger.Lineage).Lineage }

// isRelocated reports a host without a unit, which the ledger knows at another address.
func isRelocated(c *cluster, h examinedHost) bool {
	atOtherAddress := func(m workstation.Member) bool { return m.Name == h.Name && m.ClientURL != h.ClientURL }
	return !h.Installed && h.ClusterID == c.ledger.ClusterID && slices.ContainsFunc(c.ledger.Members, atOtherAddress)
}

// LacksRenewalJob reports that no renewal job has run for RenewalDays, and that the inventory expects none elsewhere.
func (e Evidence) LacksRenewalJob() bool {
	if e.Ledger.Failed() || !e.ownsLedger() || e.Setup.RenewedElsewhere {
		return false
	}
	return e.Now.Sub(e.OwnLedger().RenewalRun) > RenewalDays*24*time.Hour
}
