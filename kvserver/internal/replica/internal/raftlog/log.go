// Package raftlog keeps raft's log, term and vote on disk, in raft-wal with a checksum for each entry.
package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/plant"
	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/report"
)

// errLogFailed is returned by every write after one write has failed: after a
// failed fsync the kernel may have dropped the pages, so what the file holds is
// unknown until the process starts again and reads it.
var errLogFailed = errors.New("an earlier write to the raft log failed, and the member must be restarted")

// Log is raft's log and stable store: a write-ahead log. What it holds
// is synced before it counts; see lateSync.
//
// It adds to raft-wal a checksum on every read (raft-wal verifies them at open
// only), stops for good at the first failed write, and tells how long the
// write under way has been running.
type Log struct {
	entries
	dir        string
	list       List
	ballot     ballot
	failed     atomic.Bool
	onFail     func(error)
	closeFiles func()
	// OnWrite, unless nil, is called after each synced write. Set it before the first write.
	OnWrite func(bytes int, took time.Duration)
	// OnLateSync, unless nil, is called when the leader has synced entries beside their replication. Set it before raft starts.
	OnLateSync func(term, index uint64)
	// Writes last until their entries are synced.
	Writes  timing.Operations
	reads   timing.Operations
	written atomic.Uint64
	late    lateSync
	Backlog Backlog
	// Needed, unless 0, is the first entry that is kept for other members.
	Needed atomic.Uint64
	keeps  atomic.Bool // Needed has limited the last deletion
}

// entries is what Log needs of raft-wal.
type entries interface {
	raft.LogStore
	raft.StableStore
	raft.MonotonicLogStore
	io.Closer
}

// Open opens the log in dir, or makes a new one. A files of nil is the
// operating system's.
func Open(dir string, files Files, logger hclog.Logger, onFail func(error)) (*Log, error) {
	return Reopen(dir, files, 0, logger, onFail)
}

// Reopen is Open for a log that is known to have had the entry with index had.
func Reopen(dir string, files Files, had uint64, logger hclog.Logger, onFail func(error)) (*Log, error) {
	l := &Log{dir: dir, onFail: onFail, ballot: ballot{synced: map[string][]byte{}}, closeFiles: func() {}}
	if files == nil {
		own := newReleasingFiles()
		files, l.closeFiles = own, sync.OnceFunc(own.close)
	}
	l.list = files.SegmentList().(List)
	w, err := wal.Open(dir, wal.WithLogger(logger), wal.WithSegmentSize(segmentBytes()),
		wal.WithSegmentFiler(segment.NewFiler(dir, lateFS{files, &l.late, l.fail})),
		wal.WithMetaStore(segmentList{l.list, files, &l.late, l.fail, had, logger}))
	if err != nil {
		err = errors.Join(err, l.list.Close()) // raft-wal leaves it open, and a repair would wait for its lock
		l.closeFiles()
		return nil, fmt.Errorf("open the raft log in %s: %w", dir, err)
	}
	l.entries = w
	last, err := w.LastIndex()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the raft log in %s: %w", dir, err), l.Close())
	}
	l.late.durable.Store(last)
	return l, nil
}

// Close releases the log.
func (l *Log) Close() error {
	defer l.closeFiles()
	l.late.settle()
	return l.entries.Close()
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore; it returns after the entries are synced,
// or while they are; see lateSync.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	l.late.settle()
	if l.failed.Load() {
		return errLogFailed
	}
	var size, plain int
	for _, log := range logs {
		size += len(log.Data)
		plain += compressed.PlainSize(log)
	}
	began := time.Now()
	l.Writes.Begin(began)
	first, last, count := logs[0].Index, logs[len(logs)-1].Index, len(logs)
	late, term := l.late.mayBeLate(logs), logs[len(logs)-1].Term
	report := late && l.OnLateSync != nil
	if report && plant.CommitBeforeSync {
		l.OnLateSync(term, last)
	}
	done := func(err error) error {
		l.Writes.End(began, time.Now())
		if err != nil {
			return l.fail(fmt.Errorf("write %d raft log entries from index %d: %w", count, first, err))
		}
		l.written.Add(uint64(plain))
		if l.OnWrite != nil {
			l.OnWrite(size, time.Since(began))
		}
		l.late.durable.Store(last)
		if report {
			l.OnLateSync(term, last)
		}
		return nil
	}
	if late {
		return l.storeLate(logs, done)
	}
	return done(l.entries.StoreLogs(sealed(logs)))
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(first, last uint64) error {
	if l.failed.Load() {
		return errLogFailed
	}
	if last = l.deletable(first, last); last < first {
		return nil
	}
	if newest, err := l.LastIndex(); err == nil && last >= newest {
		defer l.trimSealed()
	}
	if err := l.entries.DeleteRange(first, last); err != nil {
		return l.fail(fmt.Errorf("delete raft log entries %d to %d: %w", first, last, err))
	}
	return nil
}

func (l *Log) fail(err error) error {
	if l.failed.CompareAndSwap(false, true) {
		l.onFail(err)
	}
	return err
}

// Failed reports whether a write has failed.
func (l *Log) Failed() bool { return l.failed.Load() }

// AllowLateSync sets the function that decides whether a write may return before it is
// synced; see lateSync. raft must not be running.
func (l *Log) AllowLateSync(allowed func() bool) { l.late.allowed = allowed }

// Stalled returns how long the oldest write or read has been running, 0 when none is.
func (l *Log) Stalled(now time.Time) time.Duration {
	return max(l.Writes.Pending(now), l.reads.Pending(now))
}

// BytesWritten counts payload bytes, before compression, since the log was opened.
func (l *Log) BytesWritten() uint64 { return l.written.Load() }

// Length is how many entries are kept.
func (l *Log) Length() uint64 {
	first, err := l.FirstIndex()
	if err != nil || first == 0 {
		return 0
	}
	last, err := l.LastIndex()
	if err != nil {
		return 0
	}
	return last - first + 1
}

// Fit makes the log continue the snapshot at index, 0 if there is none. After an
// interrupted snapshot installation the log may end below the snapshot or contain
// entries of another leader. raft cannot handle either: it writes only where it
// expects the log to end. A log that begins after a gap is an error.
func (l *Log) Fit(index, term uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	last, err := l.LastIndex()
	if err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	switch {
	case last == 0:
		return nil
	case first > index+1:
		return hint.Add(report.Damaged.Wrap(fmt.Errorf("the raft log starts at index %d, but the snapshot ends at index %d: the data directory is damaged", first, index)), "restore it from a backup or replace the member")
	case last >= index && first > index:
		return nil
	case last >= index:
		var entry raft.Log
		if err := l.GetLog(index, &entry); err != nil {
			return hint.Add(fmt.Errorf("compare the raft log with the snapshot at index %d: %w", index, err), "replace the member")
		}
		if entry.Term == term {
			return nil
		}
	}
	if err := l.Wipe(); err != nil {
		return fmt.Errorf("clear the raft log before a received snapshot: %w", err)
	}
	return nil
}

// Wipe removes every entry.
func (l *Log) Wipe() error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	return l.DeleteRange(first, last)
}

// The checksum travels in the entry's Extensions, which raft leaves to
// middleware like this: raft-wal 0.4.2 accepts a codec of one's own but writes
// the id of its default into every segment and then refuses to open them.

// errChecksum is returned for an entry that is not what was written.
var errChecksum = errors.New("the checksum of the raft log entry does not match")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(log *raft.Log) uint32 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[0:], log.Index)
	binary.BigEndian.PutUint64(head[8:], log.Term)
	head[16] = byte(log.Type)
	return crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, log.Data)
}

func hasItsChecksum(log *raft.Log) bool {
	return len(log.Extensions) == crc32.Size && binary.BigEndian.Uint32(log.Extensions) == checksum(log)
}

func sealed(logs []*raft.Log) []*raft.Log {
	copies := make([]raft.Log, len(logs))
	pointers := make([]*raft.Log, len(logs))
	for i, log := range logs {
		copies[i] = *log
		copies[i].Extensions = binary.BigEndian.AppendUint32(nil, checksum(log))
		pointers[i] = &copies[i]
	}
	return pointers
}

// GetLog implements raft.LogStore. An entry that was damaged on disk is
// reported instead of applied or replicated. raft-wal still finds deleted
// entries in the segment it writes to; here they are gone. The entry is never compressed.
func (l *Log) GetLog(index uint64, log *raft.Log) (err error) {
	if err := l.getAsStored(index, log); err != nil {
		return err
	}
	log.Data, err = compressed.Plain(log)
	return err
}

func (l *Log) getAsStored(index uint64, log *raft.Log) error {
	if first, err := l.FirstIndex(); err != nil {
		return err
	} else if index < first {
		return raft.ErrLogNotFound
	}
	began := time.Now()
	l.reads.Begin(began)
	defer l.reads.Drop(began)
	if err := l.decode(index, log); err != nil {
		return err
	}
	if !hasItsChecksum(log) || log.Index != index {
		return fmt.Errorf("entry %d: %w", index, errChecksum)
	}
	log.Extensions = nil
	return nil
}

// decode reads an entry. raft-wal's decoder panics at a number that is too long, such as a run of 0xFF.
func (l *Log) decode(index uint64, log *raft.Log) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("entry %d: %w: %v", index, errChecksum, cause)
		}
	}()
	return l.entries.GetLog(index, log)
}

// Checked is the log for raft, which would repeat a failed read for ever while a follower waits for the entry.
type Checked struct {
	*Log
	// OnDamage returns the error for raft.
	OnDamage func(index uint64, damage error) error
}

// GetLog implements raft.LogStore. The entry may be compressed, like those in raft's cache: raft reads
// many more entries for a follower than one message takes, and reads others only for their term.
func (c Checked) GetLog(index uint64, log *raft.Log) (err error) {
	for range 2 { // the first read can meet the deletion of its segment
		if err = c.getAsStored(index, log); err == nil || errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, wal.ErrClosed) {
			return err
		}
	}
	return c.OnDamage(index, disk.Damaged(c.dir, err))
}
