package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
)

// FailureDetector decides whether the cluster has a leader, from the messages and
// connections of the other members. It sees messages when they arrive: raft
// itself may be waiting for the disk.
type FailureDetector struct {
	wake chan struct{} // holds one element when the leader may have failed

	mu sync.Mutex
	// lastMessage is when the leader's last message arrived.
	lastMessage time.Time
	// electionAt is when the last election began; zero once a leader sent a message.
	electionAt time.Time
	// disconnected is the member that last closed all its connections, at disconnectedAt.
	disconnected   uint64
	disconnectedAt time.Time
	// failed is the leader whose process has ended; 0 once a leader sent a message.
	failed uint64
	// extra is added to the time that an election may take.
	extra time.Duration
	// sender has sent entries or a heartbeat in senderTerm, the highest term so far.
	sender, senderTerm uint64
	senderHeard        time.Time
}

// electionRounds is how many election timeouts an election may take before
// another one begins: every voter syncs its disk a few times.
const electionRounds = 2

// NewFailureDetector returns a detector that has seen no leader yet.
func NewFailureDetector() *FailureDetector {
	return &FailureDetector{wake: make(chan struct{}, 1)}
}

// observe records a message of another member's raft; term is this member's own.
func (d *FailureDetector) observe(command any, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch message := command.(type) {
	case *raft.AppendEntriesRequest:
		d.leaderMessageLocked(message.Term >= term)
		if message.Term > d.senderTerm {
			d.sender, _ = raftconfig.MemberID(raft.ServerID(message.ID)) // 0 is unknown
			d.senderTerm = message.Term
		}
		if message.Term == d.senderTerm {
			d.senderHeard = time.Now()
		}
	case *raft.InstallSnapshotRequest:
		d.leaderMessageLocked(message.Term >= term)
	case *raft.RequestVoteRequest:
		d.electionAt = time.Now()
	}
}

func (d *FailureDetector) leaderMessageLocked(currentTerm bool) {
	if currentTerm {
		d.lastMessage, d.electionAt, d.failed = time.Now(), time.Time{}, 0
	}
}

// ElectionStarted records that this member or another one starts an election. The
// vote request of the other one arrives later, when it has stored the new term.
func (d *FailureDetector) ElectionStarted() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.electionAt = time.Now()
}

// ConnectionsClosed records that a member has closed all its connections: its
// process may have ended.
func (d *FailureDetector) ConnectionsClosed(member uint64) {
	d.mu.Lock()
	d.disconnected, d.disconnectedAt = member, time.Now()
	d.mu.Unlock()
	d.WakeUp()
}

// Suspects reports whether the leader has closed its connections and sent nothing
// since.
func (d *FailureDetector) Suspects(leader uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.disconnected == leader && d.lastMessage.Before(d.disconnectedAt) && d.failed != leader
}

// MarkFailed records that the leader's process had ended at the given time, unless
// the leader sent a message after that.
func (d *FailureDetector) MarkFailed(leader uint64, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastMessage.Before(at) {
		d.failed = leader
	}
}

// IgnorePause does not count a time in which this process did not run as silence
// of the leader.
func (d *FailureDetector) IgnorePause(pause time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); pause > 0 && d.lastMessage.Before(now) {
		d.lastMessage = d.lastMessage.Add(min(pause, now.Sub(d.lastMessage)))
	}
}

// UntilTimeout is how long it takes until the leader counts as failed if it sends
// nothing more. It is 0 while the leader is suspected.
func (d *FailureDetector) UntilTimeout(leader uint64, timeout time.Duration) time.Duration {
	if leader == 0 || d.Suspects(leader) {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return timeout - time.Since(d.lastMessage)
}

// Woken has an element when the leader may have failed.
func (d *FailureDetector) Woken() <-chan struct{} { return d.wake }

// WakeUp makes the elector check the leader now.
func (d *FailureDetector) WakeUp() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// ExtendElections sets how much longer than usual an election may take, and returns the previous value.
func (d *FailureDetector) ExtendElections(extra time.Duration) (before time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before, d.extra = d.extra, extra
	return before
}

// LatestLeader returns the leader of the highest term that has sent this member a message, and the
// time of its last one.
func (d *FailureDetector) LatestLeader() (term, leader uint64, heard time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.senderTerm, d.sender, d.senderHeard
}

// Electing reports whether an election is in progress.
func (d *FailureDetector) Electing(timeout time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Since(d.electionAt) < electionRounds*timeout+d.extra
}

// HasLeader reports whether there is a leader or an election is in progress.
// leader is the one that raft knows, 0 for none.
func (d *FailureDetector) HasLeader(leader uint64, timeout time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case time.Since(d.electionAt) < electionRounds*timeout+d.extra:
		return true
	case leader == 0, leader == d.failed:
		return false
	default:
		return time.Since(d.lastMessage) < timeout
	}
}
