package report

import (
	"strings"
	"time"
)

// Data is the output of musterd salvage: how complete the data directory of a member is.
type Data struct {
	Server  string `json:"server"`  // musterd or etcd
	Cluster string `json:"cluster"` // hexadecimal
	Member  string `json:"member"`  // hexadecimal
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	// Time is when the newest entry was written; nil if that is unknown.
	Time *time.Time `json:"time,omitempty"`
	// Voters is the number of voting members of the cluster, 0 if that is unknown. Votes
	// reports whether this member is one of them.
	Voters int  `json:"voters,omitempty"`
	Votes  bool `json:"votes,omitempty"`
	// History is the ID of the data in hexadecimal, Lineage identifies the entries that are known
	// to be applied, and Revision is the one after them. Data from before 0.3.0 has none, and etcd only a Revision.
	History  string `json:"history,omitempty"`
	Lineage  string `json:"lineage,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// LogLost reports that the raft log lacks entries that the member had, so the data may lack
	// acknowledged writes. Revision is 0 then, and Reached is the one that the member had.
	LogLost bool  `json:"logLost,omitempty"`
	Reached int64 `json:"reached,omitempty"`
	// Differs reports that the data and the lineage of --compare belong to different histories. Term and
	// index do not say then which is more complete. CommonRevision is the last revision that both
	// have; 0 if it is unknown.
	Differs        bool  `json:"differs,omitempty"`
	CommonRevision int64 `json:"commonRevision,omitempty"`
	// Replayed is the lineage of the snapshot that salvage saves, which has every entry of the
	// log. It is empty if that is unknown. Problem says why no snapshot can be saved.
	Replayed string `json:"replayed,omitempty"`
	Problem  string `json:"problem,omitempty"`
	// WrongData says why the member has stopped after a comparison with the others.
	WrongData string `json:"wrongData,omitempty"`
}

// Span is an element of the output of musterd archive list: a time for which a continuous backup
// has every state.
type Span struct {
	Cluster   string    `json:"cluster"` // ID, hexadecimal
	From      time.Time `json:"from"`
	To        time.Time `json:"to"` // of the last write
	Index     uint64    `json:"index"`
	Snapshots int       `json:"snapshots"`

	// History names the history that the span is a part of.
	History string `json:"history,omitempty"`
	// Origin is the ID that the data got when its cluster was created or restored, in hexadecimal.
	// Revision is the highest one that is known of it. Backups of earlier releases have neither.
	Origin   string `json:"origin,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// Keys is their number at the end of the span; nil if it is unknown.
	Keys *int64 `json:"keys,omitempty"`
	// Replaced is when the backup of a restored cluster begins that has replaced this history.
	Replaced time.Time `json:"replaced,omitzero"`
	// Broken reports that the history went on after To, and that the next entries are missing.
	Broken bool `json:"broken,omitempty"`
	// Term is that of the entry Index.
	Term uint64 `json:"term,omitempty"`
	// Lineage ends at Revision, which may be before or after Index.
	Lineage string `json:"lineage,omitempty"`
	// Endpoints are the client URLs of the voters that have written it last, separated by commas.
	Endpoints string `json:"endpoints,omitempty"`
	// Token is the --initial-cluster-token of the member that has written it last. Releases before 0.10.0 record none.
	Token string `json:"token,omitempty"`
	// ClusterName is that of the inventory. Releases before 0.11.0 record none.
	ClusterName string `json:"clusterName,omitempty"`
	// Periodic reports that the span has only the states of its snapshots, which the hosts of an etcd have
	// sent, or the retention has left.
	Periodic bool `json:"periodic,omitempty"`
	// Remains reports a history without a snapshot, from which nothing can be restored. It is listed only with --remains.
	Remains bool `json:"remains,omitempty"`
}

// Sent is the file in which musterd send leaves its last result, beside the scheduled snapshots of an etcd.
type Sent struct {
	// To is the URL of the backup location, and Endpoint that of its service.
	To       string `json:"to"`
	Endpoint string `json:"endpoint,omitempty"`
	// ClusterID is hexadecimal, and Tried is the time of the snapshot that was to be sent.
	ClusterID string    `json:"clusterID"`
	Tried     time.Time `json:"tried"`
	// At is when that attempt began. Release 0.10.0 does not record it.
	At time.Time `json:"at,omitzero"`
	// Newest and Revision describe the newest snapshot that the location is known to have. Own is its name, if this host has sent it.
	Newest   time.Time `json:"newest,omitzero"`
	Revision int64     `json:"revision,omitempty"`
	Own      string    `json:"own,omitempty"`
	// Error says why the location lacks a snapshot of that time, and Warning why old ones were not deleted.
	Error   string `json:"error,omitempty"`
	Hint    string `json:"hint,omitempty"`
	Warning string `json:"warning,omitempty"`
	// FailedUploads counts the uploads that have failed since the last success. The snapshot of Tried is not sent again before RetryAt.
	FailedUploads int       `json:"failedUploads,omitempty"`
	RetryAt       time.Time `json:"retryAt,omitzero"`
	// Unlisted says why musterd send --look cannot list the location. It is never in the file.
	Unlisted string `json:"unlisted,omitempty"`
}

// SentFile returns the name of that file for a host. Release 0.10.0 has one name for all hosts, which an empty host gives.
func SentFile(cluster, host string) string {
	return strings.TrimSuffix("."+cluster+"."+host, ".") + ".sent.json"
}

// Stored is a snapshot in a backup location.
type Stored struct {
	// Name is below the URL of the location.
	Name    string    `json:"name"`
	History string    `json:"history"`
	Time    time.Time `json:"time"`
	Size    int64     `json:"size"`
	// Revision is known only for those of an etcd.
	Revision int64 `json:"revision,omitempty"`
}

// Probe is the answer at /backup/probe: whether a machine can use the backup store.
type Probe struct {
	Error string `json:"error,omitempty"`
	Hint  string `json:"hint,omitempty"`
	// Warning says why the probe object could not be deleted.
	Warning string `json:"warning,omitempty"`
	// Complete reports that the member leads, and that the backup has every earlier write.
	Complete bool `json:"complete,omitempty"`
}

// History is the answer at /history. IDs are hexadecimal.
type History struct {
	History  string  `json:"history,omitempty"`
	Lineage  Lineage `json:"lineage"`
	Revision int64   `json:"revision"`
	// Conflicts are the members whose history differs from that of this member.
	Conflicts []string `json:"conflicts"`
	// Voters are as this member knows them, also without a leader.
	Voters []Voter `json:"voters"`
	// These compare the member with the lineage in the parameter "compare".
	Differs        bool  `json:"differs,omitempty"`
	CommonRevision int64 `json:"commonRevision,omitempty"`
}

// Voter is a voting member.
type Voter struct {
	Name    string `json:"name"`
	PeerURL string `json:"peerURL"`
	Started bool   `json:"started"`
}

// MemberFile is the part of member.json that muster reads. IDs are hexadecimal.
type MemberFile struct {
	Cluster, Member, Name, Token string
	Snapshot                     string // empty unless the cluster was restored
	Removed, Replaced            bool
	Diverged                     *Divergence
}

// Divergence is where the history of a member and that of its cluster have parted.
type Divergence struct {
	Own            struct{ Revision int64 }
	CommonRevision int64
}

// RestoreAt begins the hint for a backup whose last objects are missing or damaged. muster reads the time from it.
const RestoreAt = "pass --at %s to restore"
