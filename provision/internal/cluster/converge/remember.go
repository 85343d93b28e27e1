package converge

import (
	"fmt"

	"muster/provision/internal/collector"
	"muster/provision/internal/workstation"
)

// Note changes the ledger of the cluster, and never that of its original.
func (s *State) Note(change func(*workstation.Ledger)) {
	if s.Copy.Is {
		if err := workstation.Separate(s.Cluster); err != nil {
			s.Log.Warn("the workstation cannot remember the copy of the cluster", "error", err)
			return
		}
	}
	workstation.NoteInLedger(s.Cluster, s.Log, func(e *workstation.Ledger) {
		change(e)
		e.Spares = s.Copy.Spares
	})
}

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s roller) remember() {
	var clusterID string
	var revision int64
	for _, v := range s.Roster.Views {
		clusterID, revision = fmt.Sprintf("%x", v.ClusterID), max(revision, v.Revision)
	}
	hosts := collector.TargetOf(s.Run).Records()
	s.Note(func(e *workstation.Ledger) {
		if e.SawOn(hosts, clusterID, revision) && !s.Members.KeepOthers {
			e.Verified(workstation.MembersOf(hosts, clusterID))
		}
	})
}
