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
	// Kubernetes is the one that the cluster with this ID holds. A restore changes the ID, and so starts without one.
	ClusterID  string     `json:"clusterID,omitempty"`
	Kubernetes Kubernetes `json:"kubernetes,omitzero"`
	// RenewalRun is when the renewal cron job has last left no certificate due.
	RenewalRun time.Time `json:"renewalRun,omitzero"`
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
