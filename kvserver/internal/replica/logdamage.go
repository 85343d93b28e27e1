package replica

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/store/machine"
)

// reopenLog opens the log, and finds damage in the entries that the database has and raft would read.
func (r *Replica) reopenLog(dir string, had uint64) error {
	if err := r.markCompressed(); err != nil {
		return err
	}
	log, err := raftlog.Reopen(dir, r.config.files, had, hashicorpLogger("log", r.logger), r.failWrite)
	if err != nil {
		return err
	}
	applied, _ := r.machine.Applied()
	if err := log.CheckSealed(r.snapshots.Index(), max(applied, r.snapshots.Index())); err != nil {
		return errors.Join(err, log.Close())
	}
	r.log = log
	return nil
}

// withRepair gives damage another hint if no other member can replace this one.
func withRepair(err error, m *machine.Machine, dir string) error {
	if !raftlog.IsDamage(err) && !errors.Is(err, raftlog.ErrFileMissing) || len(m.Members()) != 1 {
		return err
	}
	return hint.Add(err, "run `muster recover`, or save what is whole with `musterd salvage %s FILE` and restore that file", dir)
}

// onDamagedEntry decides what raft learns of an entry that it cannot read. Once a snapshot covers the entry,
// it counts as deleted, and a follower that needs it gets the snapshot.
func (e *engine) onDamagedEntry(index uint64, damage error) error {
	if e.currentRaft() == nil { // the start has an error of its own
		return damage
	}
	if applied, _ := e.machine.Applied(); index > max(applied, e.snapshots.Index()) {
		e.fail(withRepair(damage, e.machine, e.config.Dir))
		return damage
	}
	if index > e.damagedEntry.Load() {
		e.damagedEntry.Store(index)
		e.logger.Warn("skipping a damaged entry of the raft log; the database has it", "cause", damage.Error(), "hint", "check the disk")
	}
	if index > e.snapshots.Index() { // raft tries again, and keepSnapshots takes one meanwhile
		return damage
	}
	return raft.ErrLogNotFound
}

// dropCoveredDamage removes damaged entries from a log that is not open, if the database has all of them.
// Otherwise it returns the damage, and the log stays as it is.
func (r *Replica) dropCoveredDamage(dir string, damage error) error {
	if err := r.snapshots.Finish(); err != nil && !errors.Is(err, snapshotstore.ErrDiscarded) {
		return err
	}
	covered := r.snapshots.Covered()
	usable, err := raftlog.FindUsable(dir, r.config.files, covered)
	if err != nil {
		return errors.Join(damage, err)
	}
	if usable.Lost {
		return withRepair(damage, r.machine, r.config.Dir)
	}
	// The hint of the error would tell the operator to replace a member that has repaired itself.
	r.logger.Warn("removing damaged entries from the raft log; the database has all of them",
		"cause", damage.Error(), "applied", covered, "hint", "check the disk")
	if err := r.snapshots.RecordCovered(); err != nil { // raft reads every entry behind the snapshot
		return err
	}
	if err := usable.Rebuild(hashicorpLogger("log", r.logger)); err != nil {
		return fmt.Errorf("remove damaged entries from the raft log: %w", err)
	}
	return nil
}
