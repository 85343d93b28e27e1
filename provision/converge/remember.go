package converge

import (
	"fmt"
	"time"

	"muster/provision/internal/ledger"
	"muster/provision/internal/subject"
)

// Note changes the ledger of the cluster, and never that of its original.
func (s *State) Note(change func(*ledger.Entry)) {
	if s.Copy.Is {
		if err := ledger.Separate(s.Cluster); err != nil {
			s.Log.Warn("the workstation cannot remember the copy of the cluster", "error", err)
			return
		}
	}
	ledger.Note(s.Cluster, s.Log, func(e *ledger.Entry) {
		change(e)
		e.Spares = s.Copy.Spares
	})
}

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s *State) remember() {
	var clusterID string
	var revision int64
	for _, v := range s.Roster.Views {
		clusterID, revision = fmt.Sprintf("%x", v.ClusterID), max(revision, v.Revision)
	}
	hosts := subject.Of(s.Run).Records()
	s.Note(func(e *ledger.Entry) {
		if e.SawOn(hosts, clusterID, revision, time.Now()) && !s.Members.KeepOthers {
			e.Verified(ledger.MembersOf(hosts, clusterID))
		}
	})
}
