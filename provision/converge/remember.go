package converge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/ledger"
)

// Note changes the ledger of the cluster, and never that of its original.
func (s *State) Note(change func(*ledger.Entry)) {
	if s.Copy.Is {
		if err := ledger.Separate(s.Cluster); err != nil {
			s.Log.Info("the workstation cannot remember the copy of the cluster", "error", err)
			return
		}
	}
	ledger.Note(s.Cluster, s.Log, func(e *ledger.Entry) {
		change(e)
		e.Spares = s.Copy.Spares
	})
}

// NoteSeen notes that a cluster has answered, and makes a further change. It keeps the
// ledger and returns false if the hosts were set back to a cluster that a restore has replaced.
func (s *State) NoteSeen(clusterID string, revision int64, at time.Time, change func(*ledger.Entry)) (current bool) {
	current = true
	s.Note(func(e *ledger.Entry) {
		s.FindNewCluster(e)
		members := s.membersOf(clusterID)
		sameHosts := len(e.Members) == 0 || slices.ContainsFunc(members, func(m ledger.Member) bool { return e.Has(m.ClientURL) })
		if e.ClusterID != "" && e.Ended(clusterID) && sameHosts {
			current = false
			return
		}
		e.Saw(clusterID, revision, at)
		change(e)
		// Another workstation may have made the restore.
		for _, h := range s.Only(func(h *engine.Host) bool {
			return h.Facts.Record.ClusterID == clusterID && h.Facts.Record.Replaces != ""
		}) {
			e.Replace(slices.DeleteFunc(strings.Split(h.Facts.Record.Replaces, ","), func(id string) bool { return id == clusterID }), nil)
			if len(e.Members) == 0 {
				e.Members = members
			}
		}
	})
	return current
}

// FindNewCluster updates an entry if the cluster was created again since. It then has the ID of the
// first cluster, like hosts that were set back, but all of its records are new.
func (s *State) FindNewCluster(e *ledger.Entry) {
	recorded := s.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
	if len(recorded) == 0 {
		return
	}
	first := slices.MinFunc(recorded, func(a, b *engine.Host) int { return a.Facts.Record.Joined.Compare(b.Facts.Record.Joined) }).Facts.Record
	if e.Ended(first.ClusterID) && first.Joined.After(e.Seen) && first.Joined.After(e.Deleted) {
		if e.ClusterID != "" {
			e.Delete()
		}
		e.Saw(first.ClusterID, 0, first.Joined)
		e.Verified(s.membersOf(first.ClusterID))
	}
}

func (s *State) membersOf(clusterID string) (members []ledger.Member) {
	for _, h := range slices.Concat(s.Hosts, s.Absent) {
		members = append(members, ledger.Member{ClusterID: clusterID, Name: h.Name, ClientURL: h.Want.Member.ClientURL})
	}
	return members
}

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s *State) remember() {
	var clusterID string
	var revision int64
	for _, v := range s.Roster.Views {
		clusterID, revision = fmt.Sprintf("%x", v.ClusterID), max(revision, v.Revision)
	}
	s.NoteSeen(clusterID, revision, time.Now(), func(e *ledger.Entry) { e.Verified(s.membersOf(clusterID)) })
}
