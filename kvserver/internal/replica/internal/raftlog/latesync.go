package raftlog

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/internal/replica/internal/plant"
)

// A leader of several voters syncs its log while the followers receive the
// same entries, instead of before that: a write then waits for one disk and
// not for two, one after the other. raft counts the leader's own copy as soon
// as StoreLogs returns, so this is what keeps an entry from being committed
// before a quorum has it on disk:
//
//   - A follower's answer is shown to raft only when the leader's own copy of
//     what it answers for is synced; see package transport. Of several voters no quorum
//     comes about without one such answer.
//   - A lone voter, a follower, and a change of the configuration, which could
//     make the leader a lone voter, sync before StoreLogs returns.
//   - A new term or vote is stored only when nothing is left to sync. Whatever
//     this member confirms to a later leader is on its disk.
//   - The next write waits, too: after a crash only the last batch can be torn,
//     which is what raft-wal knows how to repair.
type lateSync struct {
	// allowed tells whether a write may return before it is synced; nil never.
	allowed func() bool
	durable atomic.Uint64 // index up to which everything is synced

	// Of the write under way; StoreLogs is called by one goroutine at a time.
	late bool
	end  func(error)

	mu      sync.Mutex
	pending chan struct{} // closed when the sync under way has ended; nil when there is none
}

// mayBeLate tells whether these entries may be synced beside the replication.
func (s *lateSync) mayBeLate(logs []*raft.Log) bool {
	if plant.EarlyAck {
		return true
	}
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			return false
		}
	}
	return s.allowed != nil && s.allowed()
}

// sync is every sync of a file of the log.
func (s *lateSync) sync(file types.WritableFile) error {
	if !s.late {
		return syncLogFile(file)
	}
	ended := make(chan struct{})
	s.mu.Lock()
	s.pending = ended
	s.mu.Unlock()
	end := s.end
	go func() {
		end(syncLogFile(file))
		s.mu.Lock()
		s.pending = nil
		s.mu.Unlock()
		close(ended)
	}()
	return nil
}

func syncLogFile(file types.WritableFile) error {
	if plant.MissingFsync {
		return nil
	}
	return file.Sync()
}

// settle waits until nothing is left to sync.
func (s *lateSync) settle() {
	s.mu.Lock()
	pending := s.pending
	s.mu.Unlock()
	if pending != nil {
		<-pending
	}
}

// AwaitDurable returns once the entry at index, which was stored before the
// call, is synced. The error is errLogFailed.
func (l *Log) AwaitDurable(index uint64) error {
	if !plant.EarlyAck && l.late.durable.Load() < index {
		l.late.settle()
	}
	if l.failed.Load() {
		return errLogFailed
	}
	return nil
}

// storeLate is StoreLogs for what may be synced afterwards. Done is called when
// the entries are synced, or could not be stored.
func (l *Log) storeLate(logs []*raft.Log, done func(error) error) error {
	l.late.late, l.late.end = true, func(err error) { _ = done(err) } // who waits sees that the log has failed
	err := l.entries.StoreLogs(sealed(logs))
	l.late.late, l.late.end = false, nil
	if err != nil {
		l.late.settle()
		return done(err)
	}
	return nil
}

// lateFS has the files of the log synced through lateSync.
type lateFS struct {
	types.VFS
	late *lateSync
	// failed is told of a segment that could not be made: raft-wal makes it on a
	// goroutine of its own and only logs the error.
	failed func(error) error
}

func (f lateFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.VFS.Create(dir, name, size)
	if err != nil {
		return nil, f.failed(fmt.Errorf("create a raft log segment: %w", err))
	}
	return &lateFile{file, f.late}, nil
}

func (f lateFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &lateFile{file, f.late}, nil
}

type lateFile struct {
	types.WritableFile
	late *lateSync
}

func (f *lateFile) Sync() error { return f.late.sync(f.WritableFile) }
