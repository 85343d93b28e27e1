package actual

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"muster/provision/hint"
)

// Record is what a host remembers about the cluster it was made a member of.
// It protects the data directory: data is never given to another cluster, and
// a member whose data is gone never creates a cluster of its own.
type Record struct {
	Cluster string `json:"cluster"`
	Token   string `json:"token"`
	Member  string `json:"member"`
	DataDir string `json:"dataDir"`
	// CA is the SHA-256 of the CA certificate in DER, hexadecimal.
	CA string `json:"ca"`
	// ClusterID and MemberID are hexadecimal, as etcd prints them. They are
	// empty until the cluster was verified for the first time.
	ClusterID string `json:"clusterID,omitempty"`
	MemberID  string `json:"memberID,omitempty"`
	// Joined is when they were recorded. Older releases do not set it.
	Joined time.Time `json:"joined,omitzero"`
	// Snapshot is the checksum of the snapshot that the cluster was restored
	// from, in hexadecimal; empty when it never was.
	Snapshot string `json:"snapshot,omitempty"`
	// Release is that of the muster that last verified the member, and DataMount the mount point
	// of the file system that had the data then. Older releases record neither.
	Release   string `json:"release,omitempty"`
	DataMount string `json:"dataMount,omitempty"`
	// Began is the revision at which the restored cluster began. Replaces are the IDs of the
	// clusters that it has replaced, separated by commas.
	Began    int64  `json:"began,omitempty"`
	Replaces string `json:"replaces,omitempty"`
	// Restored is when the members of those clusters had been stopped.
	Restored time.Time `json:"restored,omitzero"`
	// LeftAside are the paths of data that was moved aside at former data directories, one on each line.
	LeftAside string `json:"leftAside,omitempty"`
	// Copy is set if the cluster was restored beside its running original. Spares is the backup place
	// of that original, to which the members must not write.
	Copy   bool   `json:"copy,omitempty"`
	Spares string `json:"spares,omitempty"`
	// Aborted identifies the last restore that was given up. A host that was away then still has its record.
	Aborted string `json:"aborted,omitempty"`
	// Leaving says that muster remove has begun to take the member out.
	Leaving bool `json:"leaving,omitempty"`
	// Saved is the snapshot on the workstation with all writes, once muster reset has disabled the members to delete their data.
	Saved string `json:"saved,omitempty"`
}

// Reclaimed reports a record that was derived from the data, and is not on the host yet.
func (r Record) Reclaimed() bool { return r.CA == "" && r.ClusterID != "" }

// recordFormat is the form of the hosts' records that this version reads. They
// name theirs from the second one on.
const recordFormat = 1

// parse reads the one line of a record, which is what a host keeps in file. An
// empty one is the zero T. When the file is something else it may be moved away
// if unneeded is true.
func parse[T any](line, file, what, unneeded string) (record T, err error) {
	if strings.TrimSpace(line) == "" {
		return record, nil
	}
	var form struct {
		Format int `json:"format"`
	}
	if err = json.Unmarshal([]byte(line), &form); err == nil && form.Format > recordFormat {
		return record, hint.Add(fmt.Errorf("%s on the host has format %d, but this muster version reads format %d", file, form.Format, recordFormat), "use the muster version that wrote it")
	}
	if err == nil {
		err = json.Unmarshal([]byte(line), &record)
	}
	if err != nil {
		return record, hint.Add(fmt.Errorf("%s on the host is not a valid %s: %w", file, what, err), "move the file away if "+unneeded)
	}
	return record, nil
}

func parseRecord(line string) (Record, error) {
	return parse[Record](line, "cluster.json", "record", "it is not needed")
}
