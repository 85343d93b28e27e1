package actual

import (
	"encoding/json"
	"time"

	"muster/provision/remote"
)

// LastSeen is what muster has observed of the cluster, for a checkout without a state file. Commands that
// only read may write it, and take no lock for that.
type LastSeen struct {
	Format int `json:"format"`
	// Progress and Kubernetes are those of the cluster with this ID. A restore changes the ID, and so starts without them.
	ClusterID  string     `json:"clusterID,omitempty"`
	Progress   Progress   `json:"progress,omitzero"`
	Kubernetes Kubernetes `json:"kubernetes,omitzero"`
	// Former are the client URLs of the members that were removed from it on purpose.
	Former []string `json:"former,omitempty"`
	// RenewalRun is when the renewal cron job has last left no certificate due.
	RenewalRun time.Time `json:"renewalRun,omitzero"`
}

// Progress is the highest revision that a member has reported, with its history and its lineage.
type Progress struct {
	Revision int64     `json:"revision"`
	History  string    `json:"history,omitempty"`
	Lineage  string    `json:"lineage,omitempty"`
	Seen     time.Time `json:"seen"`
}

// Of returns what was last seen of a cluster.
func (s LastSeen) Of(clusterID string) LastSeen {
	if s.ClusterID == clusterID {
		return s
	}
	return LastSeen{Format: s.Format, ClusterID: clusterID, RenewalRun: s.RenewalRun}
}

// Kubernetes has the fields of diagnosis.Kubernetes.
type Kubernetes struct {
	Prefix     string    `json:"prefix"`
	UID        string    `json:"uid,omitempty"`
	Created    int64     `json:"created"`
	Seen       time.Time `json:"seen"`
	Revision   int64     `json:"revision"`
	Neighbours []string  `json:"neighbours,omitempty"`
}

const lastSeenFormat = 1

// IsNewer reports a file of a later release, which is neither used nor replaced.
func (s LastSeen) IsNewer() bool { return s.Format > lastSeenFormat }

// parseLastSeen takes a damaged file for a missing one: the other hosts and the state file have the same.
func parseLastSeen(line string) (s LastSeen) {
	if err := json.Unmarshal([]byte(line), &s); err != nil || s.IsNewer() {
		return LastSeen{Format: s.Format}
	}
	return s
}

// Store returns the command that replaces the file.
func (s LastSeen) Store(file string) remote.Command {
	s.Format = lastSeenFormat
	line, _ := json.Marshal(s) // strings and present times always encode
	return remote.Command{
		Label: "record what was last seen", Args: []string{file, string(line)},
		Script: `umask 022; printf '%s\n' "$2" >"$1.new" && sync "$1.new" && mv -f "$1.new" "$1"`,
	}
}
