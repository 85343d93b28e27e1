package transport

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Resumption is what a leader needs to continue a snapshot after a failed attempt. All fields are required.
type Resumption struct {
	// Patience is how long the checkpoint and the log are kept for a member that does not answer.
	Patience time.Duration
	// HasRoom reports whether the disks can afford that.
	HasRoom func() bool
	// Received asks a member how many bytes of a transfer it has. It returns when this member stops.
	Received func(server raft.Server, transfer string) (int64, error)
}

// ResumeSnapshots makes interrupted transfers continue. Call it before raft starts.
func (t *Transport) ResumeSnapshots(r Resumption) { t.catchUps.resumption = &r }

// resumable is the data of a snapshot that can be read again.
type resumable interface {
	ResumeAt(offset int64) error
}

// mostFutileAttempts ends a transfer that always fails at the same byte, as that of an unreadable checkpoint does.
const mostFutileAttempts = 10

// The reasons to give up a checkpoint.
var (
	errOutdated    = errors.New("the leader or the members have changed")
	errAway        = errors.New("the member does not answer")
	errNoRoom      = errors.New("a disk is almost full")
	errLogCut      = errors.New("the log no longer has the entries after the snapshot")
	errNothingKept = errors.New("the member has no part of the snapshot")
	errNoProgress  = errors.New("the attempts make no progress")
)

// resume follows a failed attempt with further ones. If they cannot continue it, raft gets the last failure, and makes a
// new checkpoint: that is no longer to send, and leaves fewer entries to catch up with.
func (s *transfer) resume(resp *raft.InstallSnapshotResponse, failure error) error {
	data, ok := s.data.(resumable)
	if !ok || s.catchUps.resumption == nil || !s.started {
		return failure
	}
	for futile := 0; failure != nil; {
		s.log.Warn("a snapshot was interrupted", "error", failure)
		offset, err := s.awaitOffset()
		if err == nil && offset == s.whole.Size {
			s.Metrics.Peers.SendingSnapshot(s.member, s.began)(nil)
			*resp = raft.InstallSnapshotResponse{Term: s.whole.Term, Success: true}
			return nil
		}
		if futile++; offset > s.offset {
			futile = 0
		}
		if err == nil && futile == mostFutileAttempts {
			err = errNoProgress
		}
		if err == nil {
			err = data.ResumeAt(offset)
		}
		if err != nil {
			s.log.Info("a snapshot will not be resumed", "reason", err)
			return fmt.Errorf("%w (not resumed: %w)", failure, err)
		}
		s.offset = offset
		failure = s.attempt(resp)
	}
	return nil
}

// awaitOffset returns how many bytes the member has, once it is back. It has all of them only if it needs the snapshot
// no more.
func (s *transfer) awaitOffset() (int64, error) {
	for since := time.Now(); ; {
		if !s.awaitResend(s.whole.Term, s.server.ID, s.server.Address) {
			return 0, errOutdated
		}
		answer, err := s.probe()
		switch {
		case err == nil && answer.Term > s.whole.Term:
			return 0, errOutdated
		case err == nil && answer.Success: // the snapshot was installed, and only the answer was lost
			return s.whole.Size, nil
		case s.logIsCut(): // the member would need another snapshot after this one
			return 0, errLogCut
		case err == nil:
			if offset, err := s.catchUps.resumption.Received(s.server, s.id); err == nil {
				return s.checkOffset(offset)
			}
		}
		if !s.catchUps.resumption.HasRoom() {
			return 0, errNoRoom
		}
		if time.Since(since) > s.catchUps.resumption.Patience {
			return 0, errAway
		}
	}
}

// checkOffset also refuses the end of the snapshot: a member that has all bytes and lacks the entry could not use them.
func (s *transfer) checkOffset(offset int64) (int64, error) {
	if offset <= 0 || offset >= s.whole.Size {
		return 0, errNothingKept
	}
	return offset, nil
}

func (s *transfer) logIsCut() bool {
	next := s.whole.LastLogIndex + 1
	return s.Committed() >= next && errors.Is(s.Entry(next, &raft.Log{}), raft.ErrLogNotFound)
}
