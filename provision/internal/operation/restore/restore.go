// Package restore creates a cluster again from a snapshot.
package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/clock"
	"muster/provision/base/plural"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/service"
	"muster/provision/internal/step/switchover"
	"muster/provision/remote"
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
	// ChangesServer says that apply makes such a restore.
	ChangesServer bool
	// MakesCopy says that the original goes on. AskCopy, unless it is nil, is asked if that is unknown.
	MakesCopy bool
	AskCopy   func(cause string) (isCopy bool, err error)
	// CAKeyLost allows a new CA if certificates are needed and the key of the present one is missing.
	CAKeyLost bool

	// Before is the snapshot of the state that is replaced; empty if none was saved.
	Before string
	// NewCA says that the restore has created the CA.
	NewCA bool

	id       string           // of this restore
	replaces string           // as in actual.Record
	earlier  phase.State      // what an interrupted run has left
	decided  *strategy.Course // see plan
	admitted bool             // Raise has given muster's user the role root
	stopped  time.Time        // when this run began to stop the members
	supply   supply
	replaced replaced
}

// Identify makes an ID for the restore, unless an earlier run has: the restored
// cluster is another one each time, also when the snapshot is the same.
func (s *Restore) Identify(context.Context) error {
	s.id = cmp.Or(s.id, rand.Text())
	return nil
}

// Placed is where the snapshot lies on a host: on the disk of the data directory, where
// there has to be room anyway.
func Placed(h *engine.Host) string { return h.DataDir().Sibling(hostdata.SnapshotSuffix) }

// Stop stops every member whose data is not the snapshot's, and records the restore on those hosts. From
// here until the members start again there is no cluster. All hosts have the record before the first one
// loses its data, so a host without it is a new machine.
func (s *Restore) Stop(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	running := s.Only(func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	stopping, cancel := clock.Grace(ctx, s.Members.Ready.Timeout)
	defer cancel()
	if err := cmp.Or(s.stopMembers(stopping), ctx.Err()); err != nil {
		if s.replaced.live && !s.earlier.Blocks() {
			s.startAgain(stopping, running)
		}
		return err
	}
	return s.On(s.due(), func(h *engine.Host) error { return s.note(ctx, h) })
}

func (s *Restore) stopMembers(ctx context.Context) error {
	s.stopped = time.Now()
	return s.On(s.due(), func(h *engine.Host) error { return service.Stop(ctx, h) })
}

// startAgain ends the pause of a restore that has replaced no data.
func (s *Restore) startAgain(ctx context.Context, hosts []*engine.Host) {
	s.Report(engine.Note, "stop", "", "no data was replaced; starting the members again")
	if err := s.On(hosts, func(h *engine.Host) error { return service.Start(ctx, h) }); err != nil {
		s.Report(engine.Warning, "stop", "", fmt.Sprintf("members may still be stopped (%v); run muster status", err))
	}
}

// note records the restore on a host whose member is stopped, with the place for its old data.
func (s *Restore) note(ctx context.Context, h *engine.Host) error {
	state := h.Facts.Restoring
	if !state.Of(s.Contents.SHA256) || state.ID != s.id {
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
	state.Unsaved = cmp.Or(state.Unsaved, s.replaced.later) // the old members may have served since the first run has saved them
	if state.ID != h.Facts.Restoring.ID && state.Members != "" {
		state.Back = s.earlier.NextBack(h.Facts, state.Aside)
	}
	if state == h.Facts.Restoring {
		return nil
	}
	return switchover.Record(ctx, h, state)
}

// AwaitService waits for the new members, and says when they serve.
func (s *Restore) AwaitService(ctx context.Context) error {
	if err := s.Members.AwaitReady(ctx); err != nil {
		return err
	}
	text := "clients can write again"
	if s.replaced.live && !s.plan().Inherits {
		text += fmt.Sprintf(", after a pause of %v", time.Since(s.stopped).Round(100*time.Millisecond))
	}
	s.Report(engine.Note, "ready", "", text+"; the remaining steps do not interrupt the members")
	return nil
}

// AsideMark is in the names of data that a restore has put aside, and AsideTime is how the time is
// written behind it.
const (
	AsideMark = hostdata.RestoreMark
	AsideTime = hostdata.TimeFormat
)

// PutAside has the member begin with the snapshot when it starts next, and moves the old data aside.
// The order matters: whenever the data is gone, a start creates the member from the
// snapshot, and never from nothing.
func (s *Restore) PutAside(ctx context.Context, h *engine.Host) error {
	if !s.getsData(h) {
		return nil
	}
	if s.plan().Sealed {
		if err := s.note(ctx, h); err != nil {
			return err
		}
	}
	server, err := s.serverOf(ctx, h)
	if err != nil {
		return err
	}
	if err := server.switchOver(ctx, h, func() error { return s.retire(ctx, h) }); err != nil {
		return err
	}
	state := h.Facts.Restoring
	if state.Aside != "" {
		h.MarkData(actual.DataAbsent)
	}
	state.Moved = true
	return switchover.Record(ctx, h, state)
}

// retire ends the old member. Its programs and its unit change while it has no data, and so cannot start:
// one server must never run on the data of the other.
func (s *Restore) retire(ctx context.Context, h *engine.Host) error {
	state, record, dir := h.Facts.Restoring, h.Facts.Record, h.Want.Member.DataDir
	record.ClusterID, record.MemberID, record.Snapshot = "", "", s.Contents.SHA256
	record.Began, record.Replaces, record.Restored = s.Contents.Revision, s.replaces, state.Begun
	if err := install.Record(ctx, h, record, "removed the cluster ID and the member ID from "+h.Want.Paths.Record); err != nil {
		return err
	}
	if state.Aside != "" {
		sentence := fmt.Sprintf("moved the data in %s aside, as %s", dir, path.Base(state.Aside))
		if err := h.ChangeByScript(ctx, sentence, hostdata.Move(dir, state.Aside)); err != nil {
			return err
		}
	}
	return s.switchPrograms(ctx, h)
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

// CompareKeys proves that every member has, at the snapshot's revision, as many keys
// as the snapshot. Clients may write already.
func (s *Restore) CompareKeys(ctx context.Context) error {
	if s.Readable() == "" {
		s.Report(engine.Note, "compare", "", "the keys are not counted, because the snapshot is gone")
		return nil
	}
	c, err := s.Members.NewClients()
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
			return engine.OnHost(h.Name, hint.Add(fmt.Errorf("%s has %s at revision %d, but the snapshot has %d",
				h.Name, plural.Of(got.Count, "key"), s.Contents.Revision, s.Contents.Keys),
				"the data from before the restore is still on the hosts; use another snapshot"))
		}
	}
	return nil
}

// Tidy removes what only the restore needed. The data that was put aside
// stays. The record goes last.
func (s *Restore) Tidy(ctx context.Context, h *engine.Host) error {
	program, salvaged := datasource.Temporary(h) // a run that was killed may have left them
	return h.ChangeByScript(ctx, "removed the temporary file "+Placed(h), switchover.RemoveAll(h, program, salvaged))
}
