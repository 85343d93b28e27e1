package snapshotstore

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errDoesNotFit = errors.New("the rest of a snapshot does not continue what this member has received")

// Attempt describes the data of one InstallSnapshot. The zero value is a whole snapshot that cannot be resumed.
type Attempt struct {
	// Transfer is the same for all attempts to send one checkpoint.
	Transfer string
	// Offset is where the data begins in the snapshot, which has Size bytes.
	Offset, Size int64
}

// incoming owns StagedDir until a snapshot there is complete. After an interrupted attempt the unpacker stays open, and
// waits for the next one. Only this process knows of it: the files are not synced, so the next start removes them.
type incoming struct {
	files  vfs.FS
	dir    string
	logger *slog.Logger

	mu       sync.Mutex // after Store.mu
	expected Attempt
	partial  *partial // nil: none
}

// partial is the beginning of a snapshot.
type partial struct {
	transfer, snapshot string // IDs
	size               int64
	began              time.Time
	unpacker           *unpacker
	bytes              atomic.Int64
	interrupted        time.Time // zero while a sink writes; guarded by incoming.mu
}

func (p *partial) waits() bool { return p != nil && !p.interrupted.IsZero() }

// Expect describes the data of the next sink that is written to. raft tells a sink nothing of its request, so call it
// when raft first reads the data: that is in raft's main loop, just before the first Write.
func (s *Store) Expect(attempt Attempt) {
	s.incoming.mu.Lock()
	defer s.incoming.mu.Unlock()
	s.incoming.expected = attempt
}

// Received returns the offset at which a transfer can continue, or 0. While an attempt still writes, that is not final.
func (s *Store) Received(transfer string) (offset int64, final bool) {
	s.incoming.mu.Lock()
	defer s.incoming.mu.Unlock()
	p := s.incoming.partial
	if p == nil || p.transfer != transfer || p.unpacker.ended() {
		return 0, true
	}
	return p.bytes.Load(), p.waits()
}

// ExpirePartial removes what an interrupted transfer has left, if that has waited too long, or the disk needs the space.
func (s *Store) ExpirePartial(patience time.Duration, hasRoom func() bool) error {
	in := &s.incoming
	in.mu.Lock()
	defer in.mu.Unlock()
	var reason string
	switch p := in.partial; {
	case !p.waits():
		return nil
	case p.unpacker.ended():
		reason = "it cannot be unpacked"
	case time.Since(p.interrupted) > patience:
		reason = "the leader has not continued it"
	case !hasRoom():
		reason = "the disk is almost full"
	default:
		return nil
	}
	in.logger.Info("removing an incomplete snapshot", "reason", reason, "bytes", in.partial.bytes.Load())
	return in.removeLocked()
}

// Close removes what an interrupted transfer has left. raft must not be running.
func (s *Store) Close() error {
	s.incoming.mu.Lock()
	defer s.incoming.mu.Unlock()
	if s.incoming.partial == nil { // the directory can have a staged snapshot
		return nil
	}
	return s.incoming.removeLocked()
}

// begin returns where the expected attempt writes to.
func (in *incoming) begin(snapshot string) (*partial, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	attempt := in.expected
	in.expected = Attempt{}
	if attempt.Offset == 0 {
		if err := in.removeLocked(); err != nil {
			return nil, err
		}
		in.partial = &partial{
			transfer: attempt.Transfer, snapshot: snapshot, size: attempt.Size, began: time.Now(), unpacker: newUnpacker(in.files, in.dir),
		}
		return in.partial, nil
	}
	// A refusal removes nothing: the network may have delayed this attempt, and a later one fits.
	p := in.partial
	if !p.waits() || p.snapshot != snapshot || attempt != (Attempt{p.transfer, p.bytes.Load(), p.size}) {
		return nil, fmt.Errorf("%w: it begins at byte %d of %d", errDoesNotFit, attempt.Offset, attempt.Size)
	}
	p.interrupted = time.Time{}
	return p, nil
}

// interrupt ends an attempt that has not brought the whole snapshot.
func (in *incoming) interrupt(p *partial) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case in.partial != p:
		return nil
	case p.transfer == "" || p.unpacker.ended():
		return in.removeLocked()
	}
	p.interrupted = time.Now()
	return nil
}

// complete returns when the whole snapshot is on disk. The directory then belongs to the caller.
func (in *incoming) complete(p *partial) error {
	err := p.unpacker.Close()
	// An archive that ends between two files looks complete, and raft has counted only the last attempt.
	if bytes := p.bytes.Load(); err == nil && p.transfer != "" && bytes != p.size {
		err = fmt.Errorf("%d of %d bytes have arrived", bytes, p.size)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if err != nil {
		return errors.Join(err, in.removeLocked())
	}
	in.partial = nil
	return nil
}

// remove removes the directory, whether its snapshot is complete or not.
func (in *incoming) remove() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.removeLocked()
}

func (in *incoming) removeLocked() error {
	if in.partial != nil {
		in.partial.unpacker.abort()
		in.partial = nil
	}
	if err := in.files.RemoveAll(in.dir); err != nil {
		return fmt.Errorf("remove a received snapshot: %w", err)
	}
	return nil
}
