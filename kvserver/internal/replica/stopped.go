package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report/lineage"
)

// Extent is how far the data of a member goes.
type Extent struct {
	Identity Identity
	// Index and Term are those of the newest entry in the raft log, and Time is when the
	// leader wrote it. It need not be committed.
	Index, Term uint64
	Time        time.Time
	// Lineage identifies the entries that the member is known to have applied; it is empty for
	// a data directory that no release since 0.3.0 has written to.
	Lineage lineage.Lineage
	// Voters is the number of voting members, and Votes reports whether this is one.
	Voters int
	Votes  bool
	// LogLost reports that the raft log lacks entries that the member had. The data may then end
	// before Lineage does.
	LogLost bool
}

// Stopped is a copy of the data of a member that does not run.
type Stopped struct {
	Extent
	dir       string
	log       *raftlog.Log
	machine   *machine.Machine
	snapshots *snapshotstore.Store
}

// Inspect returns how far the data in a directory goes. It reads a copy of the log, which it
// creates and deletes. The member may run, but without a quorum: otherwise the log grows.
func Inspect(dir, copied string, logger *slog.Logger) (*Extent, error) {
	s, err := openCopy(context.Background(), dir, copied, logger, []string{"log", "snapshots"})
	if err != nil {
		return nil, err
	}
	return &s.Extent, s.Close()
}

// OpenStopped copies the data directory of a member that does not run to a new directory,
// and opens the copy. The data itself is not changed.
func OpenStopped(ctx context.Context, dir, copied string, logger *slog.Logger) (*Stopped, error) {
	lock, err := pebble.LockDirectory(filepath.Join(dir, "kv"), vfs.Default)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("the member is running: %w", err), "stop it first")
	}
	defer lock.Close() //nolint:errcheck // it ends with the process
	return openCopy(ctx, dir, copied, logger, []string{"log", "snapshots", "kv"})
}

// InspectReplayed is Inspect with a copy of the store, too. It also returns the lineage that the
// data has after Stopped.Replay.
func InspectReplayed(dir, copied string, logger *slog.Logger) (_ *Extent, replayed lineage.Lineage, err error) {
	s, err := openCopy(context.Background(), dir, copied, logger, []string{"log", "snapshots", "kv"})
	if err != nil {
		return nil, replayed, err
	}
	if _, err = s.Replay(context.Background()); err == nil {
		replayed = s.machine.Lineage()
	}
	return &s.Extent, replayed, errors.Join(err, s.Close())
}

func (s *Stopped) openStore(original string, logger *slog.Logger) (err error) {
	if s.machine, err = machine.Open(filepath.Join(s.dir, "kv"), machine.Options{Logger: logger}); err != nil {
		return fmt.Errorf("open the database: %w", err)
	}
	if len(s.machine.Members()) == 0 {
		return missingData(original, "database")
	}
	s.snapshots.Attach(s.machine)
	if err = s.snapshots.Finish(); errors.Is(err, snapshotstore.ErrDiscarded) { // the data ends before the index that Inspect has reported
		err = hint.Add(err, "start this member once, so that it returns to its earlier data, and try again")
	}
	return err
}

func openCopy(ctx context.Context, dir, copied string, logger *slog.Logger, parts []string) (_ *Stopped, err error) {
	identity, err := LoadIdentity(dir)
	if err != nil {
		return nil, err
	}
	if identity == nil || !identity.Founded {
		return nil, fmt.Errorf("%s contains no data of a member", dir)
	}
	s := &Stopped{Extent: Extent{Identity: *identity, Lineage: readHistory(vfs.Default, dir)}, dir: copied}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err = copyParts(ctx, dir, copied, parts); err != nil {
		return nil, fmt.Errorf("copy %s: %w", dir, err)
	}
	if s.snapshots, err = snapshotstore.Open(vfs.Default, filepath.Join(copied, "snapshots"), nil, logger); err != nil {
		return nil, err
	}
	if slices.Contains(parts, "kv") {
		if err = s.openStore(dir, logger); err != nil {
			return nil, err
		}
	}
	if err = s.openLog(logger); err != nil {
		return nil, err
	}
	return s, s.measure()
}

// openLog opens the copy of the log. If files are missing or damaged, it keeps the entries that continue the store.
func (s *Stopped) openLog(logger *slog.Logger) error {
	dir, logOfWAL := filepath.Join(s.dir, "log"), hashicorpLogger("log", logger)
	problem := s.openWholeLog(dir, logOfWAL)
	if !raftlog.IsDamage(problem) && !errors.Is(problem, raftlog.ErrFileMissing) {
		return problem
	}
	covered := s.snapshots.Covered()
	usable, err := raftlog.FindUsable(dir, nil, covered)
	if err != nil {
		return err
	}
	if s.LogLost = usable.Lost; s.LogLost && s.machine != nil {
		logger.Warn("the raft log has lost entries: the writes after lastIndex are missing",
			"lastIndex", max(covered, usable.Last), "appliedIndex", s.Lineage.Tip().Last, "cause", problem.Error())
	}
	if err := errors.Join(s.snapshots.RecordCovered(), usable.Rebuild(logOfWAL)); err != nil {
		return fmt.Errorf("copy the whole entries of the raft log: %w", err)
	}
	return s.openWholeLog(dir, logOfWAL)
}

func (s *Stopped) openWholeLog(dir string, logger hclog.Logger) error {
	log, err := raftlog.Open(dir, nil, logger, func(error) {})
	if err != nil {
		return err
	}
	index, term := s.snapshots.Position()
	if err = log.CheckSealed(index, math.MaxUint64); err == nil && s.machine != nil {
		err = log.Fit(index, term)
	}
	if err != nil {
		return errors.Join(err, log.Close())
	}
	s.log = log
	return nil
}

// measure determines the extent of the log, or of the snapshot behind which it is empty.
func (s *Stopped) measure() error {
	s.Index, s.Term = s.snapshots.Position()
	last, err := s.log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	empty, err := isNew(s.log, s.Index)
	if err != nil {
		return err
	}
	s.LogLost = s.LogLost || empty || s.Lineage.Tip().Last > max(last, s.Index)
	if last > s.Index {
		var newest raft.Log
		if err := s.log.GetLog(last, &newest); err != nil {
			return fmt.Errorf("read the raft log: %w", err)
		}
		s.Index, s.Term, s.Time = newest.Index, newest.Term, newest.AppendedAt
	}
	configuration, err := latestConfiguration(s.log, s.snapshots, s.Index)
	if errors.Is(err, raft.ErrLogNotFound) { // a missing file may have changed the voters
		return nil
	}
	if err != nil {
		return err
	}
	for _, server := range configuration.Servers {
		if server.Suffrage == raft.Voter {
			s.Voters++
			s.Votes = s.Votes || server.ID == raftconfig.ServerID(uint64(s.Identity.Member))
		}
	}
	return nil
}

// Replay applies every entry of the raft log, also those that the member does not know to
// be committed: an acknowledged write may exist nowhere else.
func (s *Stopped) Replay(ctx context.Context) (*machine.Machine, error) {
	if err := replay(ctx, s.log, s.machine, s.snapshots.Index(), s.Index); err != nil {
		return nil, err
	}
	return s.machine, nil
}

// Close deletes the copy.
func (s *Stopped) Close() error {
	var errs []error
	if s.log != nil {
		errs = append(errs, s.log.Close())
	}
	if s.machine != nil {
		errs = append(errs, s.machine.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}
