package httpapi

import (
	"encoding/json"
	"net/http"
	"strconv"

	"muster/kvserver/internal/lineage"
	"muster/kvserver/machine"
)

// History identifies the data of this member.
type History interface {
	Lineage() lineage.Lineage
	// Conflicts returns the members whose history differs from that of this member.
	Conflicts() []uint64
	Machine() *machine.Machine
}

// historyAnswer is the body of /history. IDs are hexadecimal.
type historyAnswer struct {
	History   string          `json:"history,omitempty"`
	Lineage   lineage.Lineage `json:"lineage"`
	Revision  int64           `json:"revision"`
	Conflicts []string        `json:"conflicts"`
	// Voters are as this member knows them, also without a leader.
	Voters []voter `json:"voters"`
	// These compare the member with the lineage in the parameter "compare".
	Differs        bool  `json:"differs,omitempty"`
	CommonRevision int64 `json:"commonRevision,omitempty"`
}

type voter struct {
	Name    string `json:"name"`
	PeerURL string `json:"peerURL"`
	Started bool   `json:"started"`
}

func serveHistory(w http.ResponseWriter, r *http.Request, of History) {
	own := of.Lineage()
	answer := historyAnswer{Lineage: own, Revision: own.Tip().Revision, Conflicts: []string{}, Voters: []voter{}}
	if own.ID != 0 {
		answer.History = strconv.FormatUint(own.ID, 16)
	}
	for _, member := range of.Conflicts() {
		answer.Conflicts = append(answer.Conflicts, strconv.FormatUint(member, 16))
	}
	for _, m := range of.Machine().Members() {
		if !m.Learner && len(m.PeerURLs) > 0 {
			answer.Voters = append(answer.Voters, voter{m.Name, m.PeerURLs[0], len(m.ClientURLs) > 0})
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
