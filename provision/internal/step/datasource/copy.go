package datasource

import (
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
)

// Copy is the data that a host has. Of two copies of one history, the one with the higher term
// has every acknowledged write of the other; with equal terms it is the one with the higher index.
type Copy struct {
	Host    string     `json:"host"`
	Server  string     `json:"server"`
	Cluster string     `json:"cluster"` // ID, hexadecimal
	Member  string     `json:"member"`  // ID, hexadecimal
	Term    uint64     `json:"term"`
	Index   uint64     `json:"index"`
	Time    *time.Time `json:"time,omitempty"` // of the newest entry
	Voters  int        `json:"voters,omitempty"`
	Votes   bool       `json:"votes,omitempty"`
	// History and Lineage identify the data, and Revision is one that it has at least. They are
	// empty for the data of earlier releases, and etcd has only a Revision.
	History  string `json:"history,omitempty"`
	Lineage  string `json:"lineage,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// LogLost reports that the raft log lacks entries that the member had. Revision is 0 then, and
	// Reached is the one that the member had.
	LogLost bool  `json:"logLost,omitempty"`
	Reached int64 `json:"reached,omitempty"`
	// Differs reports that the copy belongs to another history than the one it was compared with.
	Differs bool `json:"differs,omitempty"`
}

// CopyOf returns the copy that musterd has described.
func CopyOf(host string, d report.Data) Copy {
	return Copy{
		Host: host, Server: d.Server, Cluster: d.Cluster, Member: d.Member, Term: d.Term, Index: d.Index, Time: d.Time, Voters: d.Voters, Votes: d.Votes,
		History: d.History, Lineage: d.Lineage, Revision: d.Revision, LogLost: d.LogLost, Reached: d.Reached,
	}
}

// Found returns the copies that were read, also the damaged ones.
func Found(seen diagnosis.Evidence) (found []Copy) {
	for _, h := range seen.Hosts {
		if data := h.Inspected(); data != nil {
			found = append(found, CopyOf(h.Name, *data))
		}
	}
	return found
}
