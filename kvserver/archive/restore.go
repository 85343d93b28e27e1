package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
)

// State is what was restored from an archive.
type State struct {
	Cluster  string    `json:"cluster"`
	Time     time.Time `json:"time"` // of the last write in it
	Index    uint64    `json:"index"`
	Revision int64     `json:"revision"`
	// History is as in Span.
	History string `json:"history"`
	// Earlier is a state some minutes before, from which the rate of writes follows. It is zero if no
	// entry follows the snapshot.
	Earlier Moment `json:"earlier,omitzero"`
	// Periodic is as in Span. Time is then that of the snapshot. Index is 0 for one of an etcd.
	Periodic bool `json:"periodic,omitempty"`
	// Decryption is left to the caller; see TryIdentities.
	Decryption report.Decryption `json:"decryption,omitzero"`

	next Moment // replaces Earlier when it is earlierBy old
}

// Moment is the revision of a store at a time.
type Moment struct {
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
}

const earlierBy = time.Minute

// errOtherObjects is returned when the work must begin again without an unreadable object.
var errOtherObjects = errors.New("the state needs other objects")

func (r *reading) restore(ctx context.Context, dir string, use func(*machine.Machine) error) (*State, error) {
	for {
		span, at, err := r.resolve(ctx)
		if err != nil {
			return nil, err
		}
		snapshot := span.leadingTo(at)[0]
		state := &State{Cluster: span.Cluster, History: span.History, Time: snapshot.time, Index: snapshot.last, Periodic: span.Periodic}
		err = withSnapshot(ctx, r.store, snapshot, dir, r.identities, func(m *machine.Machine) error {
			r.sound[snapshot.name] = true
			if err := r.reach(state, m); err != nil {
				return err
			}
			err := r.replay(ctx, span, at, state, m)
			for ; r.exclude(err); err = r.replay(ctx, span, at, state, m) {
				if span, at, err = r.resolve(ctx); err != nil {
					return err
				}
				if span.leadingTo(at)[0].name != snapshot.name {
					return errOtherObjects
				}
			}
			if err != nil {
				return err
			}
			state.Revision = m.Revision()
			return use(m)
		})
		if err == nil {
			return state, nil
		}
		if !errors.Is(err, errOtherObjects) && !r.exclude(err) {
			return nil, err
		}
	}
}

// replay applies the entries of a span that are behind a state, up to a time.
func (r *reading) replay(ctx context.Context, s Span, at time.Time, state *State, m *machine.Machine) error {
	anchor := s.anchor(at)
	objects := slices.DeleteFunc(s.leadingTo(at)[1:], func(o object) bool { return o.last <= state.Index })
	store := readAhead(ctx, r.store, namesOf(objects))
	defer store.close()
	meter := replayMeter(ctx, slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return !at.IsZero() && o.last > anchor.last }))
	for _, o := range objects {
		meter.Add(o.size)
		logs, err := readEntries(ctx, store, o, r.identities, state.Index)
		partly := !at.IsZero() && o.last > anchor.last
		if err != nil && partly && (at.Equal(anchor.time) && errors.As(err, new(unreadableError)) || s.beginsAfter(ctx, r.store, o, at)) {
			return nil
		}
		if err != nil {
			return err
		}
		r.sound[o.name] = true
		wanted := len(logs)
		if partly {
			wanted = entriesUntil(logs, anchor.time, at)
		}
		if err := r.apply(ctx, state, m, logs[:wanted]); err != nil || wanted < len(logs) {
			return err
		}
	}
	return nil
}

func (r *reading) apply(ctx context.Context, state *State, m *machine.Machine, logs []*raft.Log) error {
	if at := slices.IndexFunc(logs, func(l *raft.Log) bool { return l.Index == r.pass }); at >= 0 {
		if err := state.apply(ctx, m, logs[:at+1]); err != nil {
			return err
		}
		if err := r.reach(state, m); err != nil {
			return err
		}
		logs = logs[at+1:]
	}
	return state.apply(ctx, m, logs)
}

func (r *reading) reach(state *State, m *machine.Machine) error {
	if r.passing == nil || state.Index != r.pass {
		return nil
	}
	return r.passing(m)
}

func replayMeter(ctx context.Context, logs []object) *progress.Meter {
	var total int64
	for _, o := range logs {
		total += o.size
	}
	return progress.Begin(ctx, "replaying the changes", total)
}

// withSnapshot calls use with a state machine that has a snapshot. It creates and deletes dir.
func withSnapshot(ctx context.Context, store Store, snapshot object, dir string, identities []age.Identity, use func(*machine.Machine) error) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	m, err := machine.Open(filepath.Join(dir, "kv"), machine.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if err := restoreSnapshot(ctx, store, snapshot, dir, identities, m); err != nil {
		return err
	}
	return use(m)
}

// beginsAfter reports whether a log is known to have only later entries. An earlier state can then
// be restored although the log is damaged, or has another recipient.
func (s Span) beginsAfter(ctx context.Context, store Store, o object, at time.Time) bool {
	names, err := list(ctx, store)
	if err != nil {
		return false
	}
	sums, err := readChecksums(ctx, store, names, s.series, []object{o})
	return err == nil && sums.byName[o.name].Earliest.After(at)
}

// readEntries returns the entries of a log object behind an index.
func readEntries(ctx context.Context, store Store, o object, identities []age.Identity, after uint64) (logs []*raft.Log, err error) {
	err = read(ctx, store, o, identities, func(r io.Reader) error {
		logs = nil
		next := after + 1
		err := readLog(r, func(l *raft.Log) error {
			if l.Index == next {
				logs, next = append(logs, l), next+1
			}
			return nil
		})
		if err == nil && next <= o.last {
			return fmt.Errorf("entry %d is missing", next)
		}
		return err
	})
	return logs, err
}

// applyBatch is how many entries are applied at once.
const applyBatch = 64

// applyLog also frees the disk of what the entries compact. Otherwise a replay would keep every write.
func applyLog(ctx context.Context, m *machine.Machine, logs []*raft.Log) error {
	compacted := m.CompactedRevision()
	if err := replica.ApplyLog(m, logs); err != nil || m.CompactedRevision() == compacted {
		return err
	}
	if err := m.Space().Scrub(ctx); err != nil {
		return err
	}
	return m.Space().ReclaimWhenWorthwhile(ctx)
}

func (s *State) apply(ctx context.Context, m *machine.Machine, logs []*raft.Log) error {
	for batch := range slices.Chunk(logs, applyBatch) {
		if now := (Moment{s.Time, m.Revision()}); s.Time.Sub(s.next.Time) >= earlierBy {
			s.Earlier, s.next = cmp.Or(s.next, now), now
		}
		if err := applyLog(ctx, m, batch); err != nil {
			return err
		}
		s.Index, s.Time = batch[len(batch)-1].Index, batch[len(batch)-1].AppendedAt
	}
	return nil
}

func restoreSnapshot(ctx context.Context, store Store, o object, dir string, identities []age.Identity, m *machine.Machine) error {
	path := filepath.Join(dir, "snapshot.db")
	err := read(ctx, store, o, identities, func(r io.Reader) error {
		file, err := os.Create(path)
		if err != nil {
			return err
		}
		return errors.Join(copySnapshot(file, r), file.Close())
	})
	if err != nil {
		return err
	}
	built := filepath.Join(dir, "built")
	snapshot, err := etcdsnap.OpenUnverified(ctx, path)
	if err == nil {
		err = errors.Join(snapshot.Restore(ctx, built, machine.Options{}), snapshot.Close(), os.Remove(path))
	}
	if errors.Is(err, etcdsnap.ErrIncomplete) || errors.Is(err, etcdsnap.ErrChecksum) {
		return unreadableError{fmt.Errorf("read %s: %w", o.name, etcdsnap.ErrChecksum), o.name}
	}
	if err != nil {
		return err
	}
	return m.Install(built)
}

// Save writes the state at the point to a file, as an etcd snapshot. It needs space beside the file.
func (p Point) Save(ctx context.Context, store Store, file string, identities []age.Identity) (*State, error) {
	work := file + ".work"
	if err := os.RemoveAll(work); err != nil { // an earlier run was killed
		return nil, err
	}
	all, err := allSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	span, at, err := p.resolve(spansOf(all))
	if err == nil && span.series.periodic {
		return span.savePeriodic(ctx, store, at, file, identities)
	}
	return newReading(store, all, p, identities).restore(ctx, work, func(m *machine.Machine) error {
		image, err := m.Image()
		if err != nil {
			return err
		}
		part := filepath.Join(work, "snapshot.db")
		out, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
		if err != nil {
			return errors.Join(err, image.Close())
		}
		if err := errors.Join(etcdsnap.Write(ctx, image, out), image.Close(), out.Sync(), out.Close()); err != nil {
			return fmt.Errorf("save the snapshot: %w", err)
		}
		return os.Rename(part, file)
	})
}
