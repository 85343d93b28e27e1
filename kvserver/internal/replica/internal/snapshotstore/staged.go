package snapshotstore

import (
	"errors"
	"fmt"
	"path/filepath"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// ErrDiscarded means that a received snapshot could not be installed. The member can
// continue with its earlier data, and the leader sends another snapshot.
var ErrDiscarded = errors.New("the snapshot was discarded")

// Finish completes an installation that was interrupted, and removes what an interrupted
// transfer has left. raft must not be running.
func (s *Store) Finish() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && s.current.Staged {
		s.logger.Info("resuming the installation of a received snapshot", "index", s.current.Index)
		if err := s.installLocked(); err != nil {
			return err
		}
	}
	if applied, _ := s.machine.Applied(); s.current != nil && applied < s.current.Applied {
		return hint.Add(report.Damaged.Wrap(fmt.Errorf("the database has applied index %d, but the snapshot record says index %d: "+
			"the data directory is damaged", applied, s.current.Applied)), "restore it from a backup or replace the member")
	}
	return s.incoming.remove()
}

// Restore installs the staged snapshot.
func (s *Store) Restore() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || !s.current.Staged {
		return errors.New("restore: there is no received snapshot")
	}
	return s.installLocked()
}

func (s *Store) installLocked() error {
	if applied, _ := s.machine.Applied(); applied >= s.current.Applied {
		// The store may have the entries in memory only, and raft deletes its log next.
		if err := s.machine.Flush(); err != nil {
			return fmt.Errorf("flush the database: %w", err)
		}
	} else if err := s.machine.Install(filepath.Join(s.dir, StagedDir)); err != nil {
		return s.discardLocked(fmt.Errorf("install the received snapshot at index %d: %w", s.current.Index, err))
	}
	done := *s.current
	done.Staged = false
	if err := s.recordLocked(done); err != nil {
		return err
	}
	return s.incoming.remove()
}

// discardLocked gives up the staged snapshot, unless the disk has failed. No acknowledged
// entry is lost: raft deletes its log and answers the leader only after an installation.
func (s *Store) discardLocked(cause error) error {
	if disk.IsFault(cause) {
		return cause
	}
	if err := s.recordStoreLocked(); err != nil {
		return errors.Join(cause, err)
	}
	if err := s.incoming.remove(); err != nil {
		return errors.Join(cause, err)
	}
	s.logger.Warn("a received snapshot was discarded; the leader will send another one", "error", cause)
	return fmt.Errorf("%w: %w", ErrDiscarded, cause)
}

// recordStoreLocked makes the record describe the store. An empty store has no record.
func (s *Store) recordStoreLocked() error {
	position := s.machine.Position()
	if err := s.machine.Flush(); err != nil {
		return fmt.Errorf("flush the database: %w", err)
	}
	if position.Index > 0 {
		return s.recordLocked(recordAt(position))
	}
	if err := s.files.Remove(filepath.Join(s.dir, RecordFile)); err != nil {
		return fmt.Errorf("remove the snapshot record: %w", err)
	}
	s.current = nil
	return disk.SyncDir(s.files, s.dir)
}
