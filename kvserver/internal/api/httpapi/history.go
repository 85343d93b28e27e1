package httpapi

import (
	"encoding/json"
	"net/http"
	"strconv"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
	"muster/kvserver/report/lineage"
)

// History identifies the data of this member.
type History interface {
	Lineage() lineage.Lineage
	// Conflicts returns the members whose history differs from that of this member.
	Conflicts() []uint64
	Machine() *machine.Machine
}

func serveHistory(w http.ResponseWriter, r *http.Request, of History) {
	own := of.Lineage()
	answer := report.History{Lineage: own, Revision: own.Tip().Revision, Conflicts: []string{}, Voters: []report.Voter{}}
	if own.ID != 0 {
		answer.History = strconv.FormatUint(own.ID, 16)
	}
	for _, member := range of.Conflicts() {
		answer.Conflicts = append(answer.Conflicts, strconv.FormatUint(member, 16))
	}
	for _, m := range of.Machine().Members() {
		if !m.Learner && len(m.PeerURLs) > 0 {
			answer.Voters = append(answer.Voters, report.Voter{Name: m.Name, PeerURL: m.PeerURLs[0], Started: len(m.ClientURLs) > 0})
		}
	}
	if text := r.URL.Query().Get("compare"); text != "" {
		var other lineage.Lineage
		if err := other.UnmarshalText([]byte(text)); err != nil {
			http.Error(w, "compare: "+err.Error(), http.StatusBadRequest)
			return
		}
		fork, differ := lineage.Compare(own, other)
		answer.Differs, answer.CommonRevision = differ, fork.Revision
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the client has left
}
