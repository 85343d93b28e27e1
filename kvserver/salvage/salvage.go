// Package salvage saves the data of a member that does not run, and whose cluster may have
// lost its quorum.
package salvage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/maintenance/comparemembers"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
	"muster/kvserver/report/lineage"
)

// State is how complete the data of a member is. Of two members of a cluster, the one with
// the higher term has every acknowledged write that the other has; with equal terms it is
// the one with the higher index.
type State report.Data

// Options say where the data is.
type Options struct {
	// Dir is the data directory.
	Dir string
	// File receives the snapshot. If it is empty, the data is only inspected.
	File string
	// Etcd is the etcd program that has written the data. It is needed only for its data.
	Etcd string
	// Compare is the State.Lineage of another member; it may be empty.
	Compare string
	// KeepFree is the space in bytes that stays free for a member on the same disk; the work is given up
	// for that. An inspection then does not replay the log. With 0 a rescue may use all space.
	KeepFree uint64
	Logger   *slog.Logger
}

// Run returns the state of the data, and saves a snapshot with everything that is in it. It
// works on a copy; the data does not change.
func Run(ctx context.Context, o Options) (state *State, err error) {
	o.Dir = filepath.Clean(o.Dir)
	err = o.guarded(ctx, func(ctx context.Context) (err error) {
		state, err = o.run(ctx)
		return err
	})
	return state, err
}

// guarded runs work with the lock of the data, and while the disk has space.
func (o Options) guarded(ctx context.Context, work func(context.Context) error) error {
	defer o.lock()()
	ctx, stop := disk.WhileFree(ctx, filepath.Dir(o.workDir()), o.KeepFree)
	defer stop()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := work(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (o Options) isOfEtcd() bool { return etcdsnap.IsMember(filepath.Join(o.Dir, "member")) }

func (o Options) run(ctx context.Context) (*State, error) {
	if o.isOfEtcd() {
		return o.etcd(ctx)
	}
	state, err := o.musterd(ctx)
	if err != nil {
		return state, err
	}
	if cause, err := os.ReadFile(filepath.Join(o.Dir, comparemembers.RecordFile)); !errors.Is(err, os.ErrNotExist) {
		state.WrongData = cmp.Or(strings.TrimSpace(string(cause)), "the file "+comparemembers.RecordFile+" does not say why")
	}
	return state, nil
}

func (o Options) musterd(ctx context.Context) (*State, error) {
	var other lineage.Lineage
	if o.Compare != "" {
		if err := other.UnmarshalText([]byte(o.Compare)); err != nil {
			return nil, hint.Add(fmt.Errorf("--compare: %w", err), "pass the lineage that salvage has printed for another member")
		}
	}
	if o.File == "" {
		return o.inspect(other)
	}
	extent, err := o.withImage(ctx, func(image *machine.Image, size int64) error {
		if err := o.checkRoom(size, filepath.Dir(o.File)); err != nil {
			return err
		}
		return save(o.File, func(w io.Writer) error { return etcdsnap.Write(ctx, image, w) })
	})
	if err != nil {
		return nil, err
	}
	return stateOf(*extent, other), nil
}

// Stream writes a line with the size of the snapshot, and then the snapshot. It ignores File and Compare.
func Stream(ctx context.Context, o Options, to io.Writer) error {
	o.Dir = filepath.Clean(o.Dir)
	return o.guarded(ctx, func(ctx context.Context) error { return o.stream(ctx, to) })
}

func (o Options) stream(ctx context.Context, to io.Writer) (err error) {
	send := func(size int64, write func(io.Writer) error) error {
		if _, err := fmt.Fprintln(to, size); err != nil {
			return err
		}
		return write(to)
	}
	if o.isOfEtcd() {
		_, err = o.withEtcdSnapshot(ctx, send)
		return err
	}
	_, err = o.withImage(ctx, func(image *machine.Image, size int64) error {
		return send(size, func(w io.Writer) error { return etcdsnap.Write(ctx, image, w) })
	})
	return err
}

// withImage calls use with the state after the whole log, and the size of its snapshot.
func (o Options) withImage(ctx context.Context, use func(image *machine.Image, size int64) error) (_ *replica.Extent, err error) {
	stopped, err := replica.OpenStopped(ctx, o.Dir, o.workDir(), o.Logger)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stopped.Close()) }()
	data, err := stopped.Replay(ctx)
	if err != nil {
		return nil, err
	}
	image, err := data.Image()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	stream, err := etcdsnap.NewStream(ctx, image)
	if err != nil {
		return nil, err
	}
	return &stopped.Extent, use(image, stream.Size()+sha256.Size)
}

// checkRoom leaves space for a member that runs on the same disk.
func (o Options) checkRoom(size int64, dir string) error {
	const keptFree = 128 << 20
	usage, err := vfs.Default.GetDiskUsage(dir)
	if err != nil {
		return fmt.Errorf("read the free disk space of %s: %w", dir, err)
	}
	if need := uint64(size) + max(keptFree, o.KeepFree); usage.AvailBytes < need {
		return hint.Add(fmt.Errorf("%w: %d MiB are free in %s, %d MiB are needed", etcdsnap.ErrNoRoom, usage.AvailBytes>>20, dir, need>>20), "free disk space, or save the snapshot from another member")
	}
	return nil
}

// inspect also replays the log if the disk has space for that.
func (o Options) inspect(other lineage.Lineage) (*State, error) {
	tries := 3 // a running member may replace files of its store during the copy
	if o.KeepFree > 0 {
		tries = 0
	}
	var problem error
	for range tries {
		extent, replayed, err := replica.InspectReplayed(o.Dir, o.workDir(), o.Logger)
		if problem = err; err == nil {
			state := stateOf(*extent, other)
			text, _ := replayed.MarshalText() // it never fails
			state.Replayed = string(text)
			return state, nil
		}
		if errors.Is(err, syscall.ENOSPC) {
			problem = nil
			break
		}
	}
	extent, err := replica.Inspect(o.Dir, o.workDir(), o.Logger)
	if err != nil {
		return nil, err
	}
	state := stateOf(*extent, other)
	if problem != nil {
		state.Problem = problem.Error()
	}
	return state, nil
}

func stateOf(e replica.Extent, other lineage.Lineage) *State {
	state := &State{
		Server: "musterd", Cluster: e.Identity.Cluster.String(), Member: e.Identity.Member.String(),
		Term: e.Term, Index: e.Index, Voters: e.Voters, Votes: e.Votes,
	}
	if len(e.Lineage.Terms) > 0 {
		text, _ := e.Lineage.MarshalText() // it never fails
		fork, differ := lineage.Compare(e.Lineage, other)
		state.Lineage, state.Revision, state.Differs, state.CommonRevision = string(text), e.Lineage.Tip().Revision, differ, fork.Revision
	}
	if e.LogLost {
		state.LogLost, state.Reached, state.Revision = true, state.Revision, 0
	}
	if e.Lineage.ID != 0 {
		state.History = replica.ID(e.Lineage.ID).String()
	}
	if !e.Time.IsZero() {
		state.Time = &e.Time
	}
	return state
}

// save writes a file, which has its name when it is complete.
func save(path string, write func(io.Writer) error) (err error) {
	part := path + ".part"
	file, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("save the snapshot: %w", err)
	}
	err = write(file)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = errors.Join(os.Rename(part, path), disk.SyncDir(vfs.Default, filepath.Dir(path)))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("save the snapshot: %w", err), os.Remove(part))
	}
	return nil
}
