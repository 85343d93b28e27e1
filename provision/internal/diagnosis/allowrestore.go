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
func (d *diagnosis) mayTakeOver(snapshot Restored) error {
	sign := d.signOfOriginal(snapshot)
	if sign == "" {
		return nil
	}
	cause := "these hosts are new to the cluster, and it is not known whether it still runs elsewhere (" + sign + "); " +
		"a replacement takes over its backup location and its kube-apiservers, and gives up its later writes"
	return inherent(foresee(Loss, OriginalUnknown, cause, "for a drill or for staging, pass --copy, which leaves the original alone"))
}

func (d *diagnosis) signOfOriginal(snapshot Restored) string {
	if d.Workstation.ClusterID != "" {
		return "it has served before"
	}
	if unread := d.unreadLedger(); unread != "" {
		return unread
	}
	if b := d.Backup; b != nil {
		if len(d.mayGoOn(d.location().Ends()).Entries) > 0 {
			return "it has written to the backup location"
		}
		if b.ReadError != "" && d.Workstation.Deleted.IsZero() {
			return "its backup location cannot be read"
		}
	}
	if snapshot.Namesake && d.Workstation.Deleted.IsZero() {
		return "the snapshot may be of that cluster"
	}
	return ""
}

// mayGoBack judges the sources that a restore or a recovery passes over. The writes that no source has are lost
// already, and giving up those of a serving cluster is what a restore is for.
func (d *diagnosis) mayGoBack(snapshot Restored) error {
	decision := Rebuild(d.Observation, Request{Snapshot: &snapshot.At})
	if snapshot.Decision != nil {
		decision = *snapshot.Decision
	}
	var all []error
	for _, other := range decision.Losses {
		isBest := slices.ContainsFunc(decision.Best, func(best Source) bool { return best.Name == other.Name })
		isGivenUp := other.Holds.Cluster != snapshot.At.Cluster && (other.unproven || d.replaced(other.Holds.Cluster))
		if isBest && !isGivenUp && !other.Serves {
			all = append(all, foresee(Loss, NewerData, other.Loss(), decision.Command(other).run()+" to keep them"))
		}
	}
	hasEveryWrite := snapshot.Decision != nil && decision.Complete
	if unknown := d.unreadSources(); len(unknown) > 0 && !hasEveryWrite && len(d.serving()) == 0 && d.Workstation.Deleted.IsZero() {
		cause := fmt.Sprintf("it is not known whether there are writes after revision %d: %s", snapshot.At.Revision,
			strings.Join(unknown, ", and "))
		all = append(all, foresee(Loss, EvidenceMissing, cause, "make that readable, and "+status.run()+", which names the newest source"))
	}
	return joined(all)
}

func (d *diagnosis) unreadSources() (unknown []string) {
	for _, g := range d.Gaps {
		if d.hidesWrites(g) && g.Topic != Store {
			unknown = append(unknown, g.String())
		}
	}
	if b := d.Backup; b != nil && b.ReadError != "" {
		return append(unknown, "the backup location cannot be read: "+b.ReadError)
	}
	if i := slices.IndexFunc(d.Gaps, func(g Gap) bool { return g.Topic == Store }); i >= 0 {
		return append(unknown, d.Gaps[i].String())
	}
	return unknown
}
