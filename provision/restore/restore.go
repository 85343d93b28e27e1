// Package restore creates a cluster again from a snapshot.
//
// It is a frozen part of the implementation. Programs use package provision.
package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/install"
	"muster/provision/internal/hostdata"
	"muster/provision/internal/sources"
	"muster/provision/observed"
	"muster/provision/remote"
	"muster/provision/service"
	"muster/provision/snapshot"
)

// Restore holds the steps that create a cluster again from a snapshot, with a new
// cluster ID, on all hosts. What each host has done is recorded there, so that
// a run that was killed can be repeated at any point: data that came from this
// snapshot is used, any other data is moved aside first. Nothing is
// deleted.
type Restore struct {
	*converge.State
	// File is the snapshot's path on the workstation, FileSum the SHA-256 of all
	// of it in hexadecimal, Contents what it holds. File is empty while only a host has it, and FileSum if
	// the hosts verify it while they build their stores.
	File     string
	FileSum  string
	Contents snapshot.Contents
	// Saved is what the snapshot held before its revision was bumped, Origin
	// where it was taken as far as that is recorded.
	Saved  snapshot.Contents
	Origin snapshot.Origin
	// Adopts says that the snapshot is of an etcd that is taken over.
	Adopts bool

	// Source says where the snapshot comes from.
	Source Source
	// Margin is by how much the cluster begins above every known revision. It is nil once File
	// is settled: see Raise.
	Margin *int64
	// Recovers says that the snapshot is the present state, salvaged from a member.
	Recovers bool
	// CAKeyLost allows a new CA if certificates are needed and the key of the present one is missing.
	CAKeyLost bool

	// Before is the snapshot of the state that is replaced; empty if none was saved.
	Before string
	// NewCA says that the restore has created the CA.
	NewCA bool

	id        string             // of this restore
	replaces  string             // as in observed.Record
	begun     observed.Restoring // by the run that this one resumes
	admitted  bool               // Raise has given muster's user the role root
	stopped   time.Time          // when this run began to stop the members
	supplying *supply
	replacing *replaced // see seen; a pointer, so that the released type stays comparable
}

// Identify makes an ID for the restore, unless an earlier run has: the restored
// cluster is another one each time, also when the snapshot is the same.
func (s *Restore) Identify(context.Context) error {
	s.id = rand.Text()
	for _, h := range s.Hosts {
		if h.Facts.Restoring.Of(s.Contents.SHA256) {
			s.id = h.Facts.Restoring.ID
		}
	}
	return nil
}

// Placed is where the snapshot lies on a host: on the disk of the data directory, where
// there has to be room anyway.
func Placed(h *engine.Host) string { return h.DataDir().Sibling(hostdata.SnapshotSuffix) }

// continues says that the host's data comes from this snapshot already, by a
// run that was interrupted. Such a run may have come to an end on this host,
// and not on another one.
func (s *Restore) continues(h *engine.Host) bool {
	moved := func(h *engine.Host) bool { return h.Facts.Restoring.Of(s.Contents.SHA256) && h.Facts.Restoring.Moved }
	over := h.Facts.Restoring == (observed.Restoring{}) && h.Facts.Record.Snapshot == s.Contents.SHA256
	if h.Facts.Restoring.Prepared && h.Facts.Data != observed.DataFilled && h.Facts.Record.ClusterID == "" {
		return false // the built store is lost
	}
	return moved(h) || over && slices.ContainsFunc(s.Hosts, moved)
}

// Stop stops every member whose data is not the snapshot's: from here until
// the members start again there is no cluster. They are stopped before the
// first of them loses its data, so that none serves what the others have not.
func (s *Restore) Stop(ctx context.Context) error {
	s.stopped = time.Now()
	return s.On(s.Hosts, func(h *engine.Host) error {
		if s.continues(h) {
			return nil
		}
		return service.Stop(ctx, h)
	})
}

// AwaitService waits for the new members, and says when they serve.
func (s *Restore) AwaitService(ctx context.Context) error {
	if err := s.Members.AwaitReady(ctx); err != nil {
		return err
	}
	text := "clients can write again"
	if s.replaced().live {
		text += fmt.Sprintf(", after a pause of %v", time.Since(s.stopped).Round(100*time.Millisecond))
	}
	s.Report(engine.Note, "ready", "", text+"; the remaining steps do not interrupt the members")
	return nil
}

// AsideFunction is the shell function put_aside, which moves the data in the directory $1 to $2, once.
const AsideFunction = hostdata.MoveFunctions

// AsideScript is AsideFunction for its arguments.
const AsideScript = AsideFunction + `put_aside "$1" "$2"`

// AsideMark is in the names of data that a restore has put aside, and AsideTime is how the time is
// written behind it.
const (
	AsideMark = hostdata.RestoreMark
	AsideTime = hostdata.TimeFormat
)

// PutAside records on the host that the restore is under way, has the member
// begin with the snapshot when it starts next, and moves the old data aside.
// The order matters: whenever the data is gone, a start creates the member from the
// snapshot, and never from nothing.
func (s *Restore) PutAside(ctx context.Context, h *engine.Host) error {
	if s.continues(h) {
		return nil
	}
	state := h.Facts.Restoring
	if !state.Of(s.Contents.SHA256) {
		state = s.restoring()
	}
	if state.Aside == "" {
		filled, err := hasData(ctx, h)
		if err != nil {
			return err
		}
		if filled {
			state.Aside = h.DataDir().Sibling(AsideMark + state.Begun.Format(AsideTime))
		}
	}
	if state != h.Facts.Restoring {
		if err := writeRestoring(ctx, h, state); err != nil {
			return err
		}
	}
	ready, err := s.prepare(ctx, h)
	if err != nil {
		return err
	}
	record := h.Facts.Record
	record.ClusterID, record.MemberID, record.Snapshot = "", "", s.Contents.SHA256
	record.Began, record.Replaces, record.Restored = s.Contents.Revision, s.replaces, state.Begun
	if err := install.Record(ctx, h, record, "removed the cluster ID and the member ID from "+h.Want.Paths.Record); err != nil {
		return err
	}
	if state.Aside != "" {
		err := h.ChangeByScript(ctx, fmt.Sprintf("moved the data in %s aside, as %s", h.Want.Member.DataDir, path.Base(state.Aside)), hostdata.Move(h.Want.Member.DataDir, state.Aside))
		if err != nil {
			return err
		}
	}
	if err := ready(); err != nil {
		return err
	}
	if state.Aside != "" {
		h.MarkData(observed.DataAbsent)
	}
	state.Moved = true
	return writeRestoring(ctx, h, state)
}

// dataScript prints the data in the directory $1, without a snapshot that stageScript has put there.
const dataScript = `for entry in "$1"/* "$1"/.[!.]*; do
	if [ "$entry" != "$1/restore" ] && is_data "$entry"; then printf '%s\n' "$entry"; fi
done`

// hasData is whether a member has written anything. It is asked again when the
// members have been stopped: one that had nothing when the facts were read may
// have created a cluster since.
func hasData(ctx context.Context, h *engine.Host) (bool, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for data", Functions: hostdata.LookFunctions, Script: dataScript, Args: []string{h.Want.Member.DataDir},
	})
	return result.Stdout != "", err
}

// prepare has the host's server begin with the snapshot when it finds no data.
// What it returns is called when the old data is away.
func (s *Restore) prepare(ctx context.Context, h *engine.Host) (ready func() error, err error) {
	if s.builds() {
		return func() error { return s.stage(ctx, h, "the new store", sources.BuiltDir(h)) }, s.tellUnit(ctx, h, stagedDir(h))
	}
	etcd, err := converge.EtcdVersion(ctx, h)
	if err != nil {
		return nil, err
	}
	if etcd != "" {
		return s.prepareEtcd(ctx, h, etcd)
	}
	if h.Unit().IsPod() {
		return func() error { return s.stage(ctx, h, "the snapshot", Placed(h)) }, nil
	}
	return func() error { return nil }, s.tellUnit(ctx, h, Placed(h))
}

// tellUnit keeps a unit from starting a new member without the source.
func (s *Restore) tellUnit(ctx context.Context, h *engine.Host, source string) error {
	if h.Unit().IsPod() {
		return nil
	}
	lines := "ETCD_RESTORE_SNAPSHOT=" + source + "\n"
	if s.id != "" {
		lines += "ETCD_RESTORE_ID=" + s.id + "\n"
	}
	if s.replaces != "" {
		lines += "ETCD_RESTORE_REPLACES=" + s.replaces + "\n"
	}
	return h.Remote.WriteFile(ctx, remote.File{Path: h.Want.Paths.Environment, Mode: 0o644, Owner: "root", Group: "root"}, []byte(lines))
}

//go:embed stage.sh
var stageScript string

// stagedDir is the directory that stageScript makes.
func stagedDir(h *engine.Host) string { return path.Join(h.Want.Member.DataDir, "restore") }

func (s *Restore) stage(ctx context.Context, h *engine.Host, what, source string) error {
	owner := cmp.Or(h.Want.Account.User, "root") + ":" + cmp.Or(h.Want.Account.Group, "root")
	return h.ChangeByScript(ctx, "moved "+what+" to "+stagedDir(h), remote.Command{
		Label: "move " + what + " to the data directory", Script: stageScript, Args: []string{h.Want.Member.DataDir, source, s.id, s.replaces, owner},
	})
}

func writeRestoring(ctx context.Context, h *engine.Host, state observed.Restoring) error {
	line, err := json.Marshal(state)
	if err != nil {
		return fmt.Errorf("%s: record the restore: %w", h.Name, err)
	}
	if err := h.Remote.WriteFile(ctx, remote.File{Path: h.Want.Paths.Restoring, Mode: 0o644, Owner: "root", Group: "root"}, append(line, '\n')); err != nil {
		return err
	}
	h.MarkRestoring(state)
	return nil
}

// CompareKeys proves that every member has, at the snapshot's revision, as many keys
// as the snapshot. Clients may write already.
func (s *Restore) CompareKeys(ctx context.Context) error {
	c, err := s.Members.Converse()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, h := range s.Hosts {
		var got *clientv3.GetResponse
		err := c.Until(ctx, "count the keys of "+h.Name, func(ctx context.Context) error {
			client, err := c.ClientOf(h)
			if err != nil {
				return err
			}
			got, err = client.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithSerializable(), clientv3.WithRev(s.Contents.Revision))
			if errors.Is(err, rpctypes.ErrCompacted) { // by a client, since
				got, err = nil, nil
			}
			return err
		})
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		if got != nil && got.Count != int64(s.Contents.Keys) {
			return engine.OnHost(h.Name, hint.Add(fmt.Errorf("%s has %d keys at revision %d, but the snapshot has %d", h.Name, got.Count, s.Contents.Revision, s.Contents.Keys), "the data from before the restore is still on the hosts; use another snapshot"))
		}
	}
	return nil
}

// Tidy removes what only the restore needed. The data that was put aside
// stays. While a host has the record, the restore is not over, and that host has the snapshot.
func (s *Restore) Tidy(ctx context.Context, h *engine.Host) error {
	program, salvaged := sources.Temporary(h) // a run that was killed may have left them
	return h.ChangeByScript(ctx, "removed the snapshot "+Placed(h), remote.Command{
		Label:  "remove the temporary files",
		Script: `rm -rf -- "$2" "$3" "$5" "$6" "$7" "$8" && rm -f -- "$4" "$1"`,
		Args:   []string{Placed(h), h.Want.Paths.Environment, stagedDir(h), h.Want.Paths.Restoring, program, salvaged, sources.WorkDir(h), sources.BuiltDir(h)},
	})
}
