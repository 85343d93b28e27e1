// Package salvage saves the data of a member that does not run, and whose cluster may have
// lost its quorum.
package salvage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"muster/kvserver/disk"
	"muster/kvserver/etcdsnap"
	"muster/kvserver/hint"
	"muster/kvserver/internal/lineage"
	"muster/kvserver/replica"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// State is how complete the data of a member is. Of two members of a cluster, the one with
// the higher term has every acknowledged write that the other has; with equal terms it is
// the one with the higher index.
type State struct {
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
	// to be applied, and Revision is the one after them. Earlier releases and etcd have none.
	History  string `json:"history,omitempty"`
	Lineage  string `json:"lineage,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// LogLost reports that the raft log lacks entries that the member had, so the data may lack
	// acknowledged writes. Revision is 0 then, and Reached is the one that the member had.
	LogLost bool  `json:"logLost,omitempty"`
	Reached int64 `json:"reached,omitempty"`
	// Differs reports that the data and Options.Compare belong to different histories. Term and
	// index do not say then which is more complete. CommonRevision is the last revision that both
	// have; 0 if it is unknown.
	Differs        bool  `json:"differs,omitempty"`
	CommonRevision int64 `json:"commonRevision,omitempty"`
}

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
	Logger  *slog.Logger
}

// Run returns the state of the data, and saves a snapshot with everything that is in it. It
// works on a copy; the data does not change.
func Run(ctx context.Context, o Options) (*State, error) {
	o.Dir = filepath.Clean(o.Dir)
	if etcdsnap.IsMember(filepath.Join(o.Dir, "member")) {
		return o.etcd(ctx)
	}
	return o.musterd(ctx)
}

func (o Options) musterd(ctx context.Context) (_ *State, err error) {
	var other lineage.Lineage
	if o.Compare != "" {
		if err := other.UnmarshalText([]byte(o.Compare)); err != nil {
			return nil, hint.Add(fmt.Errorf("--compare: %w", err), "pass the lineage that salvage has printed for another member")
		}
	}
	work := o.workDir()
	if o.File == "" {
		extent, err := replica.Inspect(o.Dir, work, o.Logger)
		if err != nil {
			return nil, err
		}
		return stateOf(*extent, other), nil
	}
	stopped, err := replica.OpenStopped(o.Dir, work, o.Logger)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stopped.Close()) }()
	data, err := stopped.Replay()
	if err != nil {
		return nil, err
	}
	image, err := data.Image()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	database, err := etcdsnap.NewExporter(filepath.Dir(o.File)).Export(ctx, image)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, database.Close()) }()
	return stateOf(stopped.Extent, other), save(o.File, database.WriteSnapshot)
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
