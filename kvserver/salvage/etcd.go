package salvage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/hint"
)

// etcd is Run for the data of an etcd.
func (o Options) etcd(ctx context.Context) (*State, error) {
	if o.File == "" {
		return etcdState(filepath.Join(o.Dir, "member"))
	}
	return o.withEtcdSnapshot(ctx, func(size int64, write func(io.Writer) error) error {
		if o.KeepFree > 0 {
			if err := o.checkRoom(size, filepath.Dir(o.File)); err != nil {
				return err
			}
		}
		return save(o.File, write)
	})
}

// withEtcdSnapshot has etcd apply its log in a copy of the data, and calls use for the snapshot of the result.
func (o Options) withEtcdSnapshot(ctx context.Context, use func(size int64, write func(io.Writer) error) error) (*State, error) {
	state, err := etcdState(filepath.Join(o.Dir, "member"))
	if err != nil {
		return nil, err
	}
	if o.Etcd == "" {
		return nil, hint.Add(errors.New("only etcd can apply its own log"), "name the binary that has written the data with --etcd")
	}
	work := o.workDir()
	if err := os.RemoveAll(work); err != nil {
		return nil, err
	}
	defer os.RemoveAll(work) //nolint:errcheck // the next run removes it
	if err := o.copyEtcdData(work); err != nil {
		return nil, fmt.Errorf("copy %s: %w", o.Dir, err)
	}
	if err := setCommitted(filepath.Join(work, "member", "wal"), math.MaxUint64); err != nil {
		return nil, fmt.Errorf("commit the whole log in the copy of %s: %w", o.Dir, err)
	}
	if err := o.runEtcd(ctx, work, state.Index); err != nil {
		return nil, err
	}
	database, err := os.Open(filepath.Join(work, "member", "snap", "db"))
	if err != nil {
		return nil, err
	}
	defer database.Close()
	info, err := database.Stat()
	if err != nil {
		return nil, err
	}
	return state, use(info.Size()+sha256.Size, func(w io.Writer) error {
		sum := sha256.New()
		if _, err := io.Copy(io.MultiWriter(w, sum), database); err != nil {
			return err
		}
		_, err := w.Write(sum.Sum(nil))
		return err
	})
}

// copyEtcdData checks the space first: a copy cannot be given up halfway, and would fill the disk of a running member.
func (o Options) copyEtcdData(to string) error {
	member := os.DirFS(filepath.Join(o.Dir, "member"))
	if o.KeepFree > 0 {
		var size int64
		err := fs.WalkDir(member, ".", func(_ string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				size += info.Size()
			}
			return err
		})
		if err := cmp.Or(err, o.checkRoom(size, filepath.Dir(to))); err != nil {
			return err
		}
	}
	return os.CopyFS(filepath.Join(to, "member"), member)
}

// setCommitted marks a log as committed up to an index. --force-new-cluster drops the entries that are not, although
// they can be acknowledged: a member records a commit only with a later entry.
func setCommitted(logs string, index uint64) error {
	wal.Repair(zap.NewNop(), logs) // a torn last record; ReadAll reports what remains
	log, err := wal.Open(zap.NewNop(), logs, lastSnapshot(logs))
	if err != nil {
		return err
	}
	_, state, entries, err := log.ReadAll()
	if err == nil && len(entries) > 0 {
		newest := entries[len(entries)-1]
		term, commit := max(state.GetTerm(), newest.GetTerm()), min(index, newest.GetIndex())
		err = log.Save(&raftpb.HardState{Term: &term, Vote: new(state.GetVote()), Commit: &commit}, nil)
	}
	return errors.Join(err, log.Close())
}

func lastSnapshot(logs string) *walpb.Snapshot {
	if snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), logs); err == nil && len(snapshots) > 0 {
		return snapshots[len(snapshots)-1]
	}
	return &walpb.Snapshot{}
}

// etcdState reads the write-ahead log in a directory "member" without changing it.
func etcdState(dir string) (*State, error) {
	logs, logger := filepath.Join(dir, "wal"), zap.NewNop()
	from := lastSnapshot(logs)
	log, err := wal.OpenForRead(logger, logs, from)
	if err != nil {
		return nil, fmt.Errorf("read the write-ahead log in %s: %w", logs, err)
	}
	metadata, _, entries, err := log.ReadAll()
	_ = log.Close() // always an error for a log that was opened to read
	if err != nil {
		return nil, fmt.Errorf("read the write-ahead log in %s: %w", logs, err)
	}
	var member pb.Metadata
	if err := proto.Unmarshal(metadata, &member); err != nil {
		return nil, fmt.Errorf("read the write-ahead log in %s: %w", logs, err)
	}
	state := &State{Server: "etcd", Cluster: fmt.Sprintf("%x", member.GetClusterID()), Member: fmt.Sprintf("%x", member.GetNodeID()), Term: from.GetTerm(), Index: from.GetIndex()}
	if len(entries) > 0 {
		newest := entries[len(entries)-1]
		state.Term, state.Index = newest.GetTerm(), newest.GetIndex()
	}
	if err := readStore(filepath.Join(dir, "snap", "db"), state, entries); err != nil {
		return nil, err
	}
	return state, nil
}

const pollInterval = 100 * time.Millisecond
