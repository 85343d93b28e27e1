package diagnosis

import (
	"strings"

	"muster/pki"
)

// Risk is a harm that an operation has found in its own plan, or in a step that has failed.
type Risk struct {
	Reason Reason
	// Cause says what would be lost.
	Cause string
}

// mayRisk adds the safe way.
func mayRisk(r Risk) error {
	switch r.Reason {
	case OnlyCopy:
		return foresee(Loss, r.Reason, "the present state cannot be saved, so its data is only renamed: "+r.Cause,
			"correct that, or copy the data directories to a safe place")
	case WritesNotBlocked:
		return foresee(Loss, r.Reason, "writes cannot be blocked, so the last ones before the stop may be lost: "+r.Cause,
			"stop the clients or the members, and run the same command again")
	case BackupsDeleted:
		return foresee(Loss, r.Reason, r.Cause, "to keep them, set the retention under backup in the inventory back")
	case NameRemoved:
		return foresee(Outage, r.Reason, r.Cause,
			"if a client uses such a name, give it the client URL of the member, or add the name to pki.extraSANs and have it signed")
	case CARemoved:
		return foresee(Outage, r.Reason, r.Cause, "if a client needs that CA, get the current certificate directory, or add the CA to its ca.crt")
	}
	return nil
}

// lockedOutOfMetrics judges a change of the server for Prometheus. Its certificate is only for musterd, which keeps it from the data.
func lockedOutOfMetrics(c *cluster, change ServerChange) []error {
	toEtcd := strings.HasPrefix(change.To, "etcd") && !strings.HasPrefix(change.From, "etcd")
	for _, exported := range c.exports() {
		if toEtcd && nameIn(exported) == pki.MonitoringUser && !c.expired(exported.End) {
			return []error{foresee(Outage, MetricsLockOut, change.To+" refuses the certificate of Prometheus, so the alerts get no metrics",
				"set server.metricsAddress, then "+exportAgain(exported).run()+", and give Prometheus those files")}
		}
	}
	return nil
}
