package replica

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
)

// commitNotifier tells followers that an index is committed. raft itself tells them only with the next
// entry or after CommitTimeout, so that a client that watches a follower would see a single write that late.
//
// It notifies only of entries of a term in which this member was the leader; see
// commitMessage.
type commitNotifier struct {
	self       uint64
	transport  raft.Transport
	leadership *leadership
	locate     func(member uint64) (raftconfig.Address, error)
	others     func() []uint64 // IDs of the other members
	ctx        context.Context

	mu      sync.Mutex
	pending map[uint64]uint64 // index to send, by follower; present while a notification is being sent
	known   map[uint64]uint64 // highest commit index that a follower was told, by raft or by a notification
	newest  uint64            // highest committed index
	timer   *time.Timer       // nil while every follower knows newest
	running sync.WaitGroup
}

const (
	// notifyDelay is how long an expected entry may take. It saves one message for each follower.
	notifyDelay = longestGather + time.Millisecond
	// A removed member may be a little behind.
	removalTries    = 50
	removalInterval = 20 * time.Millisecond
)

// notify tells one follower at once that index is committed.
func (n *commitNotifier) notify(follower, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	last, sending := n.pending[follower]
	n.pending[follower] = max(index, last)
	if sending || n.ctx.Err() != nil {
		return
	}
	n.running.Go(func() {
		n.send(follower)
	})
}

// markKnown records that a follower was told that index is committed.
func (n *commitNotifier) markKnown(follower, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known[follower] = max(n.known[follower], index)
}

// notifyAll tells all followers that index is committed. If more entries are about to follow, it leaves
// that to them for notifyDelay.
func (n *commitNotifier) notifyAll(index uint64, more bool) {
	if !more {
		n.notifyBehind(index)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.newest = max(n.newest, index)
	n.scheduleLocked()
}

func (n *commitNotifier) scheduleLocked() {
	if n.timer != nil || n.ctx.Err() != nil {
		return
	}
	due := n.newest
	n.timer = time.AfterFunc(notifyDelay, func() { n.notifyLate(due) })
}

// notifyBehind notifies the followers that were not told of index yet.
func (n *commitNotifier) notifyBehind(index uint64) {
	for _, follower := range n.others() {
		n.mu.Lock()
		known := n.known[follower]
		n.mu.Unlock()
		if known < index {
			n.notify(follower, index)
		}
	}
}

func (n *commitNotifier) notifyLate(index uint64) {
	n.notifyBehind(index)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.timer = nil
	if n.newest > index {
		n.scheduleLocked()
	}
}

// close waits until no notification is being sent; the context must have ended.
func (n *commitNotifier) close() {
	n.mu.Lock()
	if n.timer != nil {
		n.timer.Stop()
	}
	n.mu.Unlock()
	n.running.Wait()
}

func (n *commitNotifier) send(follower uint64) {
	for {
		n.mu.Lock()
		index := n.pending[follower]
		n.mu.Unlock()
		if at, err := n.locate(follower); err == nil {
			n.deliver(follower, at, index) // a follower that lacks the entry keeps the commit; see commitReceiver
		}
		n.mu.Lock()
		if n.pending[follower] == index {
			delete(n.pending, follower)
			n.mu.Unlock()
			return
		}
		n.mu.Unlock()
	}
}

// notifyRemoved tells a member that its removal is committed at index. raft sends
// it that entry and then nothing more, so it would not learn of the commit.
func (n *commitNotifier) notifyRemoved(member uint64, at raftconfig.Address, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() != nil {
		return
	}
	n.running.Go(func() {
		for range removalTries {
			if early := n.deliver(member, at, index); !early || !tick(n.ctx, removalInterval) {
				return
			}
		}
	})
}

// deliver reports whether the follower does not have the entry yet.
func (n *commitNotifier) deliver(follower uint64, at raftconfig.Address, index uint64) (early bool) {
	term := n.leadership.led()
	if term == 0 {
		return false
	}
	request := commitMessage(commit{leader: n.self, term: term, index: index})
	var response raft.AppendEntriesResponse
	if n.transport.AppendEntries(raftconfig.ServerID(follower), at.Encode(), request, &response) != nil {
		return false
	}
	if response.Success {
		n.markKnown(follower, index)
	}
	return !response.Success && response.Term <= term
}
