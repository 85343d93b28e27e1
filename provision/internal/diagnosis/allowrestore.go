package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"muster/kvserver/report"
)

// Restored describes the snapshot of a restore.
type Restored struct {
	At report.Position
	// Namesake reports that it may be of a cluster whose name, or whose kube-apiservers, the inventory has.
	Namesake bool
	// Decision is that of a recovery, whose snapshot is the data of a member; nil for a restore.
	Decision *Decision
}

// mayTakeOver judges a restore on other hosts than those of a cluster that muster does not see. From there a
// cluster that is lost looks like one behind a firewall.
func mayTakeOver(c *cluster, snapshot Restored) error {
	sign := signOfOriginal(c, snapshot)
	if sign == "" {
		return nil
	}
	cause := "these hosts are new to the cluster, and it is not known whether it still runs elsewhere (" + sign + "); " +
		"a replacement takes over its backup location and its kube-apiservers, and gives up its later writes"
	return inherent(foresee(Loss, OriginalUnknown, cause, "for a drill or for staging, pass --copy, which leaves the original alone"))
}

func signOfOriginal(c *cluster, snapshot Restored) string {
	if c.ledger.ClusterID != "" {
		return "it has served before"
	}
	if unread := unreadLedger(c); unread != "" {
		return unread
	}
	if c.backup != nil {
		if len(mayGoOn(c, backupLocation(c).Ends()).Entries) > 0 {
			return "it has written to the backup location"
		}
		if c.Store.Failed() && c.ledger.Deleted.IsZero() {
			return "its backup location cannot be read"
		}
	}
	if snapshot.Namesake && c.ledger.Deleted.IsZero() {
		return "the snapshot may be of that cluster"
	}
	return ""
}

// mayGoBack judges the sources that a restore or a recovery passes over. The writes that no source has are lost
// already, and giving up those of a serving cluster is what a restore is for.
func mayGoBack(c *cluster, snapshot Restored) error {
	decision := decide(c, Request{Snapshot: &snapshot.At})
	if snapshot.Decision != nil {
		decision = *snapshot.Decision
	}
	var all []error
	for _, other := range decision.Losses {
		isBest := slices.ContainsFunc(decision.Best, func(best Source) bool { return best.Name == other.Name })
		isGivenUp := other.Holds.Cluster != snapshot.At.Cluster && (other.unproven || c.replaced(other.Holds.Cluster))
		if isBest && !isGivenUp && !other.Serves {
			all = append(all, foresee(Loss, NewerData, other.Loss(), decision.Command(other).run()+" to keep them"))
		}
	}
	hasEveryWrite := snapshot.Decision != nil && decision.Complete
	if unknown := unreadSources(c); len(unknown) > 0 && !hasEveryWrite && !c.Serves() && c.ledger.Deleted.IsZero() {
		cause := fmt.Sprintf("it is not known whether there are writes after revision %d: %s", snapshot.At.Revision,
			strings.Join(unknown, ", and "))
		all = append(all, foresee(Loss, EvidenceMissing, cause, "make that readable, and "+status.run()+", which names the newest source"))
	}
	return joined(all)
}

func unreadSources(c *cluster) (unknown []string) {
	for _, r := range c.failed {
		if hidesWrites(c, r) && !r.is(backupStore) {
			unknown = append(unknown, r.String())
		}
	}
	if c.Store.Failed() {
		return append(unknown, "the backup location cannot be read: "+c.Store.Reason())
	}
	return unknown
}
