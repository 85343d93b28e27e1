package converge

import (
	"fmt"

	"muster/provision/internal/collector"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// Note changes the ledger of the cluster, and never that of its original.
func (s *State) Note(change func(*workstation.Ledger)) { s.note(workstation.Update, change) }

// NoteMembers is Note for a change of the cluster's ID or members, which also goes into the certificate directory.
func (s *State) NoteMembers(change func(*workstation.Ledger)) {
	s.note(workstation.UpdateMembers, change)
}

func (s *State) note(update func(*inventory.Cluster, func(*workstation.Ledger)) error, change func(*workstation.Ledger)) {
	if s.Copy.Is {
		if err := workstation.Separate(s.Cluster); err != nil {
			s.Log.Warn("the workstation cannot remember the copy of the cluster", "error", err)
			return
		}
	}
	err := update(s.Cluster, func(e *workstation.Ledger) {
		change(e)
		e.Spares = s.Copy.Spares
	})
	if err != nil {
		s.Log.Warn("the workstation cannot remember the state of the cluster", "error", err)
	}
}

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s roller) remember() {
	var clusterID string
	var revision int64
	for _, v := range s.Roster.Views {
		clusterID, revision = fmt.Sprintf("%x", v.ClusterID), max(revision, v.Revision)
	}
	hosts := collector.TargetOf(s.Run).Records()
	s.NoteMembers(func(e *workstation.Ledger) {
		if e.SawOn(hosts, clusterID, revision) && !s.Members.KeepOthers {
			e.Verified(workstation.MembersOf(hosts, clusterID))
		}
	})
}
