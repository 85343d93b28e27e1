package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
)

// Restored describes the snapshot of a restore.
type Restored struct {
	At report.Position
	// Namesake reports that it may be of a cluster whose name, or whose kube-apiservers, the inventory has.
	Namesake bool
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
	return foresee(Loss, OriginalUnknown, cause, "for a drill or for staging, pass --copy, which leaves the original alone")
}

func (d *diagnosis) signOfOriginal(snapshot Restored) string {
	if d.Workstation.ClusterID != "" {
		return "this workstation has seen it serve"
	}
	if unread := d.unreadLedger(); unread != "" {
		return unread
	}
	if b := d.Backup; b != nil {
		if slices.ContainsFunc(archive.Candidates(b.Spans, time.Time{}), d.mayGoOn) {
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

// mayGoBack judges a restore on hosts without data. The writes that no source has are lost already.
func (d *diagnosis) mayGoBack(snapshot Restored) error {
	decision := Rebuild(d.Observation, Request{Snapshot: &snapshot.At})
	for _, other := range decision.Losses {
		isBest := slices.ContainsFunc(decision.Best, func(best Source) bool { return best.Name == other.Name })
		isGivenUp := other.Holds.Cluster != snapshot.At.Cluster && (other.unproven || d.replaced(other.Holds.Cluster))
		if isBest && !isGivenUp {
			return foresee(Loss, NewerData, other.Loss(), decision.Command(other).run()+" to keep them")
		}
	}
	if !d.Workstation.Deleted.IsZero() {
		return nil
	}
	unknown := ""
	for _, g := range d.Gaps {
		if d.hidesWrites(g) {
			unknown = g.String()
		}
	}
	if b := d.Backup; b != nil && b.ReadError != "" {
		unknown = "the backup location cannot be read: " + b.ReadError
	}
	if unknown == "" {
		return nil
	}
	cause := fmt.Sprintf("it is not known whether there are writes after revision %d: %s", snapshot.At.Revision, unknown)
	return foresee(Loss, EvidenceMissing, cause, "make that readable, and "+status.run()+", which names the newest source")
}
