package ledger

import (
	"slices"
	"strings"
	"time"

	"muster/provision/engine"
)

// SawOn is Saw for a cluster on the hosts of a run. It keeps the entry and returns false if the
// hosts were set back to a cluster that a restore has replaced.
func (e *Entry) SawOn(r *engine.Run, clusterID string, revision int64, at time.Time) (current bool) {
	e.FindNewCluster(r)
	members := MembersOf(r, clusterID)
	sameHosts := len(e.Members) == 0 || slices.ContainsFunc(members, func(m Member) bool { return e.Has(m.ClientURL) })
	if e.ClusterID != "" && e.Ended(clusterID) && sameHosts {
		return false
	}
	e.Saw(clusterID, revision, at)
	// Another workstation may have made the restore.
	for _, h := range r.Only(func(h *engine.Host) bool {
		return h.Facts.Record.ClusterID == clusterID && h.Facts.Record.Replaces != ""
	}) {
		e.Replace(slices.DeleteFunc(strings.Split(h.Facts.Record.Replaces, ","), func(id string) bool { return id == clusterID }), nil)
		if len(e.Members) == 0 {
			e.Members = members
		}
	}
	return true
}

// FindNewCluster updates the entry if the cluster was created again since. It then has the ID of the
// first cluster, like hosts that were set back, but all of its records are new.
func (e *Entry) FindNewCluster(r *engine.Run) {
	recorded := r.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
	if len(recorded) == 0 {
		return
	}
	first := slices.MinFunc(recorded, func(a, b *engine.Host) int { return a.Facts.Record.Joined.Compare(b.Facts.Record.Joined) }).Facts.Record
	if e.Ended(first.ClusterID) && first.Joined.After(e.Seen) && first.Joined.After(e.Deleted) {
		if e.ClusterID != "" {
			e.Delete()
		}
		e.Saw(first.ClusterID, 0, first.Joined)
		e.Verified(MembersOf(r, first.ClusterID))
	}
}

// MembersOf returns a member for each host of the inventory.
func MembersOf(r *engine.Run, clusterID string) (members []Member) {
	for _, h := range slices.Concat(r.Hosts, r.Absent) {
		members = append(members, Member{ClusterID: clusterID, Name: h.Name, ClientURL: h.Want.Member.ClientURL})
	}
	return members
}
