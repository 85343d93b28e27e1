package replica

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/store/machine"
)

// fsm adapts the state machine to raft. raft calls it from one goroutine.
type fsm struct {
	machine   *machine.Machine
	snapshots *snapshotstore.Store
	log       *raftlog.Log
	progress  *progress
	waiters   *waiters
	led       func(proposer, index, term uint64)
	committed func(index uint64) // is called before the apply
	installed chan<- struct{}
	// replace asks for a new raft instance; see Replica.replaceRaft.
	replace func()
	metrics *metrics.Replica
	slow    time.Duration
	logger  *slog.Logger
	// membersChanged is called when the member list may have changed.
	membersChanged func()
	fail           func(error)
	failed         bool
}

// Apply implements raft.FSM; raft uses ApplyBatch.
func (f *fsm) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch implements raft.BatchingFSM. After an error nothing more is
// applied: the member is on its way out.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	if f.failed {
		return responses
	}
	f.committed(logs[len(logs)-1].Index)
	entries, reconfigured, err := machineEntries(logs)
	if err != nil {
		f.failed = true
		f.fail(err)
		return responses
	}
	began := time.Now()
	f.progress.applies.Begin(began)
	outcomes, err := f.machine.Apply(entries, f.waiters.wanted)
	f.progress.applies.End(began, time.Now())
	if err != nil {
		f.failed = true
		select {
		case <-f.progress.stopped: // which interrupts the machine
		default:
			f.fail(fmt.Errorf("apply raft entries %d to %d: %w", logs[0].Index, logs[len(logs)-1].Index, err))
		}
		return responses
	}
	took := time.Since(began)
	f.metrics.CommitSeconds.Observe(took.Seconds())
	if took > f.slow {
		f.metrics.SlowApplies.Inc()
		f.logger.Warn("slow apply", "took", took, "expected", f.slow, "from-index", logs[0].Index, "to-index", logs[len(logs)-1].Index)
	}
	for _, entry := range entries {
		if proposer, ok := machine.BatchProposer(entry.Payload); ok {
			f.led(proposer, entry.Index, entry.Term)
		}
	}
	f.progress.advance(logs[len(logs)-1].Index, logs[len(logs)-1].Term)
	if reconfigured {
		f.membersChanged()
	}
	f.waiters.deliver(outcomes)
	f.waiters.applied(logs[len(logs)-1].Term)
	return responses
}

// machineEntries returns the entries that are for the state machine, and whether one of them
// changes the members.
func machineEntries(logs []*raft.Log) (entries []machine.Entry, reconfigured bool, err error) {
	entries = make([]machine.Entry, 0, len(logs))
	for _, log := range logs {
		switch log.Type {
		case raft.LogCommand:
			batch, err := compressed.Plain(log)
			if err != nil {
				return nil, false, err
			}
			entries = append(entries, machine.Entry{Index: log.Index, Term: log.Term, Payload: batch})
		case raft.LogConfiguration:
			members, err := raftconfig.Members(raft.DecodeConfiguration(log.Data))
			if err != nil {
				return nil, false, fmt.Errorf("apply raft entry %d: %w", log.Index, err)
			}
			entries = append(entries, machine.Entry{Index: log.Index, Term: log.Term, Configuration: log.Data, Members: members})
			reconfigured = true
		}
	}
	return entries, reconfigured, nil
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.failed { // raft counts the skipped entries as applied, and would cut them off its log
		return nil, ErrStopped
	}
	applied, _ := f.machine.Applied()
	return &flushedSnapshot{f.machine, applied}, nil
}

// Restore implements raft.FSM: the snapshot has been unpacked already.
//
// raft keeps its own idea of the last log entry when a snapshot arrives. If
// the log reached past the snapshot, or to it in another term, raft would
// refuse what follows and ask for the snapshot forever (hashicorp/raft#697), so
// a new instance takes over and reads the log anew.
func (f *fsm) Restore(source io.ReadCloser) error {
	defer source.Close()
	f.metrics.SnapshotInstalls.Inc()
	defer f.metrics.SnapshotInstalls.Dec()
	defer f.waiters.skipped()
	if err := f.snapshots.Restore(); err != nil {
		if !errors.Is(err, snapshotstore.ErrDiscarded) {
			f.fail(err) // raft would continue with a record that does not match the store
		}
		return err
	}
	f.progress.advance(f.machine.Applied())
	f.membersChanged()
	select {
	case f.installed <- struct{}{}:
	default:
	}
	last, err := f.log.LastIndex()
	if err != nil {
		return err
	}
	index, term := f.snapshots.Position()
	var entry raft.Log
	if last > index || last == index && (f.log.GetLog(last, &entry) != nil || entry.Term != term) {
		f.replace()
	}
	return nil
}

// flushedSnapshot is a snapshot that copies nothing: see snapshotstore.Store.
type flushedSnapshot struct {
	machine *machine.Machine
	applied uint64
}

func (s *flushedSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.machine.Flush(); err != nil {
		return fmt.Errorf("flush the database: %w", err)
	}
	if own, ok := sink.(*snapshotstore.Sink); ok {
		own.SetApplied(s.applied)
	}
	return nil
}

func (s *flushedSnapshot) Release() {}
