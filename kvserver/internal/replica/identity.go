package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/jsonrecord"
	"muster/kvserver/report"
)

const (
	identityFile   = "member.json"
	identityFormat = 2
	// compressedFormat has the same fields, and says that the log can have compressed entries.
	compressedFormat = 3
)

// ErrForeignData is returned when a data directory belongs to another member
// or another cluster than the one configured.
var ErrForeignData = errors.New("the data directory belongs to another member")

// ID is a cluster or member id; as text it is hexadecimal, as etcdctl prints it.
type ID uint64

// MarshalText implements encoding.TextMarshaler.
func (i ID) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (i *ID) UnmarshalText(text []byte) error {
	id, err := strconv.ParseUint(string(text), 16, 64)
	*i = ID(id)
	return err
}

func (i ID) String() string { return strconv.FormatUint(uint64(i), 16) }

// Identity says which member a data directory belongs to. It is written once, before
// the member contacts the cluster, and is stored outside the state machine's store,
// which can be replaced by a copy of another member's store.
type Identity struct {
	Format  int    `json:"format"`
	Cluster ID     `json:"cluster"`
	Member  ID     `json:"member"`
	Name    string `json:"name"`
	Token   string `json:"token"`
	// Snapshot is the checksum of the snapshot that the cluster was created from,
	// empty if there was none.
	Snapshot string `json:"snapshot,omitempty"`
	// Joined is set when the member joined a running cluster.
	Joined bool `json:"joined,omitempty"`
	// Removed is set when the member knows that it was removed from the cluster.
	Removed bool `json:"removed,omitempty"`
	// Replaced is set when the member knows that a restore has replaced its cluster.
	Replaced bool `json:"replaced,omitempty"`
	// Diverged is set when the member knows that its history differs from that of the cluster.
	Diverged *Divergence `json:"diverged,omitempty"`
	// Founded is set once the member has data: the initial state of the cluster or,
	// if it joined, the first snapshot from the leader.
	Founded bool `json:"founded"`
	// Unasked are the initial members that have not answered yet whether this one
	// had data before; see dataLossCheck.
	Unasked []ID `json:"unasked,omitempty"`
}

// LoadIdentity returns nil without an error when dir has no identity yet.
func LoadIdentity(dir string) (*Identity, error) { return loadIdentity(vfs.Default, dir) }

func loadIdentity(files vfs.FS, dir string) (*Identity, error) {
	path := filepath.Join(dir, identityFile)
	data, err := disk.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity of the data directory: %w", err)
	}
	identity := &Identity{}
	if err := jsonrecord.Decode(data, identity); err != nil {
		return nil, disk.Damaged(path, err)
	}
	if identity.Format != identityFormat && identity.Format != compressedFormat {
		return nil, hint.Add(fmt.Errorf("%s has format %d, this musterd reads %d", path, identity.Format, compressedFormat), "use the musterd version that wrote the data directory")
	}
	return identity, nil
}

func (i Identity) save(files vfs.FS, dir string) error {
	i.Format = max(i.Format, identityFormat)
	data, err := jsonrecord.Encode(i)
	if err != nil {
		return err
	}
	if err := disk.WriteFile(files, filepath.Join(dir, identityFile), data); err != nil {
		return fmt.Errorf("write the identity of the data directory: %w", err)
	}
	return nil
}

// Check compares the identity with the flags. Only the name and the token must be
// equal: the peer URLs, and the IDs derived from them, can change during the life of
// a cluster.
func (i Identity) Check(dir, name, token string) error {
	if i.Name != name {
		return hint.Add(fmt.Errorf("%w: %s was created by member %q, but --name is %q", ErrForeignData, dir, i.Name, name), "use the data directory of this member, or an empty one; to run a copy, pass --name=%s, or --force-new-cluster for a new cluster of one member", i.Name)
	}
	if stored, _ := report.SplitToken(i.Token); stored != token { // release 0.11.0 stores the suffix, too
		return hint.Add(fmt.Errorf("%w: %s was created with --initial-cluster-token %q, but the flag is now %q", ErrForeignData, dir, i.Token, token), "pass --initial-cluster-token %q: the token of a cluster cannot change", i.Token)
	}
	return nil
}

// checkCurrent refuses a member that has stopped because the cluster has other data.
func (i Identity) checkCurrent(dir string) error {
	switch {
	case i.Replaced:
		return replacedError(dir)
	case i.Diverged != nil:
		return i.Diverged.error(dir)
	}
	return nil
}

// checkSnapshot compares the snapshot that the cluster is created from with the one
// in the flags, which is empty if there is none. Once the cluster is created, the
// flag can be omitted.
func (i Identity) checkSnapshot(dir, snapshot string) error {
	switch {
	case snapshot == i.Snapshot, snapshot == "" && i.Founded:
		return nil
	case i.Founded:
		return hint.Add(fmt.Errorf("%w: %s contains data that was not restored from this snapshot, and a snapshot can be restored only into an empty directory", ErrForeignData, dir), "do not pass --restore-snapshot to keep the data, or pass another --data-dir")
	default:
		return hint.Add(fmt.Errorf("%w: an interrupted start began to create the cluster in %s from another snapshot, or without one", ErrForeignData, dir), "pass the same --restore-snapshot as before, or delete the directory")
	}
}
