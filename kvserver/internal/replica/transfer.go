package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/store/machine"
)

var (
	// ErrBadTransferee is returned when the member that should become the leader is
	// not a voter.
	ErrBadTransferee = errors.New("cannot transfer leadership to this member")
	// ErrTransferTimeout is returned when the other member did not become the leader
	// in time.
	ErrTransferTimeout = errors.New("the leadership transfer timed out")
)

// move transfers leadership to another member. raft accepts no writes during a
// transfer, so the transfer starts only when the other member answers.
func (c *reconfigurer) move(ctx context.Context, to uint64) error {
	if c.leadership.current() != c.self {
		return ErrNotLeading
	}
	members := c.machine.Members()
	if i := slices.IndexFunc(members, func(m machine.Member) bool { return m.ID == to }); i < 0 || members[i].Learner {
		return ErrBadTransferee
	}
	for c.leadership.current() != to {
		if c.leadership.current() == c.self {
			c.transfer(ctx, to)
		}
		if c.leadership.current() != to {
			c.leadership.changeOr(ctx, idleRetry)
		}
		if ctx.Err() != nil {
			return ErrTransferTimeout
		}
	}
	return nil
}

func (c *reconfigurer) transfer(ctx context.Context, to uint64) {
	servers, err := serversOf(c.raft())
	if err != nil {
		return
	}
	server, found := raftconfig.Find(servers, to)
	if !found || server.Suffrage != raft.Voter {
		return // it will vote once it has caught up
	}
	if _, answers := c.positionOf(ctx, server); !answers {
		return
	}
	if err := c.transferTo(ctx, server); err != nil && ctx.Err() == nil {
		c.logger.Info("leadership transfer failed", "to", ID(to), "error", err)
	}
}

func (c *reconfigurer) transferTo(ctx context.Context, server raft.Server) error {
	return await(ctx, c.raft().LeadershipTransferToServer(server.ID, server.Address))
}

// stopTransferTimeout bounds how long a leader that stops waits for the new leader.
// If no member takes over, the others elect one after the stop.
const stopTransferTimeout = 2 * time.Second

// transferBeforeStop transfers leadership to another member before this one stops.
func (c *reconfigurer) transferBeforeStop(ctx context.Context) {
	finding, cancel := context.WithTimeout(ctx, min(stopTransferTimeout, c.patience)/4)
	successor, found := c.successor(finding)
	cancel()
	if !found {
		c.logger.Info("stopping without a leadership transfer: no other voter answers")
		return
	}
	ctx, cancel = context.WithTimeout(ctx, min(stopTransferTimeout, c.patience))
	defer cancel()
	if err := c.transferTo(ctx, successor); err != nil {
		c.logger.Info("leadership transfer before the stop failed", "error", err)
	}
}

// transferToSuccessor transfers leadership to the best successor and reports whether
// that worked.
func (c *reconfigurer) transferToSuccessor(ctx context.Context) bool {
	successor, found := c.successor(ctx)
	return found && c.transferTo(ctx, successor) == nil
}

// successor returns the voter with the longest log among those that answer, shortly
// after the first answer.
func (c *reconfigurer) successor(ctx context.Context) (raft.Server, bool) {
	servers, err := serversOf(c.raft())
	if err != nil {
		return raft.Server{}, false
	}
	type answer struct {
		raft.Server
		logged uint64
		ok     bool
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, due := make(chan answer, len(servers)), 0
	for _, server := range servers {
		if server.Suffrage == raft.Voter && server.ID != raftconfig.ServerID(c.self) {
			due++
			go func() {
				position, ok := c.positionOf(ctx, server)
				answers <- answer{server, position.logged, ok}
			}()
		}
	}
	var best answer
	var enough <-chan time.Time
	for ; due > 0; due-- {
		select {
		case next := <-answers:
			if next.ok && (!best.ok || next.logged > best.logged) {
				best = next
			}
			if best.ok && enough == nil {
				enough = time.After(lateAnswers)
			}
		case <-enough:
			due = 1
		}
	}
	return best.Server, best.ok
}
