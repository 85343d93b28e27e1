package converge

import (
	"fmt"

	"muster/provision/internal/collector"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// Update changes the ledger of the cluster, and never that of its original.
func (s *Ledger) Update(change func(*workstation.Ledger)) { s.update(workstation.Update, change) }

// UpdateMembers is Update for a change of the cluster's ID or members, which also goes into the certificate directory.
func (s *Ledger) UpdateMembers(change func(*workstation.Ledger)) {
	s.update(workstation.UpdateMembers, change)
}

func (s *Ledger) update(update func(*inventory.Cluster, func(*workstation.Ledger)) error, change func(*workstation.Ledger)) {
	if s.copy.Is {
		if err := workstation.Separate(s.Cluster); err != nil {
			s.Log.Warn("the workstation cannot remember the copy of the cluster", "error", err)
			return
		}
	}
	err := update(s.Cluster, func(e *workstation.Ledger) {
		change(e)
		e.Spares = s.copy.Spares
	})
	if err != nil {
		s.Log.Warn("the workstation cannot remember the state of the cluster", "error", err)
	}
}

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s *Ledger) remember() {
	var clusterID string
	var revision int64
	for _, v := range s.observer.Roster.Views {
		clusterID, revision = fmt.Sprintf("%x", v.ClusterID), max(revision, v.Revision)
	}
	hosts := collector.TargetOf(s.Run).Records()
	s.UpdateMembers(func(e *workstation.Ledger) {
		if e.SawOn(hosts, clusterID, revision) && !s.members.KeepOthers {
			e.Verified(workstation.MembersOf(hosts, clusterID))
		}
	})
}
