package converge

import (
	"fmt"
	"slices"
	"time"

	"muster/provision/internal/ledger"
)

// remember notes the cluster that was just verified in the ledger of the workstation.
func (s *State) remember() {
	ledger.Note(s.Cluster, s.Log, func(e *ledger.Entry) {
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
