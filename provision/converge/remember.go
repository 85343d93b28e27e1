package converge

import (
	"fmt"
	"slices"
	"time"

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

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s *State) remember() {
	s.Note(func(e *ledger.Entry) {
		for _, v := range s.Roster.Views {
			e.Saw(fmt.Sprintf("%x", v.ClusterID), v.Revision, time.Now())
		}
		var members []ledger.Member
		for _, h := range slices.Concat(s.Hosts, s.Absent) {
			members = append(members, ledger.Member{ClusterID: e.ClusterID, Name: h.Name, ClientURL: h.Want.Member.ClientURL})
		}
		e.Verified(members)
	})
}
