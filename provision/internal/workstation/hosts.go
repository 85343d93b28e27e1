package workstation

import (
	"slices"
	"strings"
	"time"

	"muster/provision/internal/host/actual"
)

// Host is a host of the inventory. Its record is zero if it is unknown.
type Host struct {
	Name, ClientURL string
	Record          actual.Record
	LastSeen        actual.LastSeen
}

// UseHosts adds what other checkouts have left on the hosts.
// The entry only counts where it knows more, as after all hosts were rolled back.
func (e *Ledger) UseHosts(hosts []Host) {
	e.FindNewCluster(hosts)
	for _, h := range hosts {
		if run := h.LastSeen.RenewalRun; run.After(e.RenewalRun) {
			e.RenewalRun = run
		}
		seen := h.Progress(e.ClusterID)
		sameHistory := e.History == "" || e.History == seen.History
		if sameHistory && seen.Revision > e.Reached {
			e.Saw(e.ClusterID, seen.Revision, latest(e.Seen, seen.Seen))
			e.History, e.Lineage = seen.History, seen.Lineage
		}
	}
}

// Progress returns how far the host has seen a cluster come. A reset with release 0.11.0 leaves the file
// of a deleted cluster, whose successor can have the same ID.
func (h Host) Progress(clusterID string) actual.Progress {
	seen := h.LastSeen.Of(clusterID).Progress
	if clusterID == "" || h.Record.ClusterID != clusterID || seen.Seen.Before(h.Record.Joined) {
		return actual.Progress{}
	}
	return seen
}

// SawOn is Saw for a cluster that has just answered on some hosts. It keeps the entry and returns
// false if the hosts were set back to a cluster that a restore has replaced.
func (e *Ledger) SawOn(hosts []Host, clusterID string, revision int64) (current bool) {
	e.FindNewCluster(hosts)
	members := MembersOf(hosts, clusterID)
	sameHosts := len(e.Members) == 0 || slices.ContainsFunc(members, func(m Member) bool { return e.Has(m.ClientURL) })
	if e.ClusterID != "" && e.Ended(clusterID) && sameHosts {
		return false
	}
	// FindNewCluster compares this time with those of the records, so it must not be an earlier or a rounded one.
	e.Saw(clusterID, revision, time.Now())
	// Another workstation may have made the restore.
	for _, h := range hosts {
		if h.Record.ClusterID != clusterID || h.Record.Replaces == "" {
			continue
		}
		e.Replace(slices.DeleteFunc(strings.Split(h.Record.Replaces, ","), func(id string) bool { return id == clusterID }), nil)
		if len(e.Members) == 0 {
			e.Members = members
		}
	}
	return true
}

// FindNewCluster updates the entry if the cluster was created again since. It then has the ID of the
// first cluster, like hosts that were set back, but all of its records are new.
func (e *Ledger) FindNewCluster(hosts []Host) {
	recorded := slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return h.Record.ClusterID == "" })
	if len(recorded) == 0 {
		return
	}
	first := slices.MinFunc(recorded, func(a, b Host) int { return a.Record.Joined.Compare(b.Record.Joined) }).Record
	if e.Ended(first.ClusterID) && first.Joined.After(e.Seen) && first.Joined.After(e.Deleted) {
		if e.ClusterID != "" {
			e.Delete()
		}
		e.Saw(first.ClusterID, 0, first.Joined)
		e.Verified(MembersOf(hosts, first.ClusterID))
	}
}

// MembersOf returns a member for each host of the inventory.
func MembersOf(hosts []Host, clusterID string) (members []Member) {
	for _, h := range hosts {
		members = append(members, Member{ClusterID: clusterID, Name: h.Name, ClientURL: h.ClientURL})
	}
	return members
}
