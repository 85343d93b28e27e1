package replica

import (
	"context"
	"net"
	"sync"
	"time"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/replica/internal/transport"
)

// standbyInterval is how often the leader replaces standby connections that are used or lost.
const standbyInterval = 500 * time.Millisecond

// standby keeps a connection from the leader to every other member, on which that member can send
// its requests. raft needs only connections that the leader opens, so a leader whose peer port is
// blocked stays the leader.
type standby struct{ *engine }

// run works until ctx ends.
func (s standby) run(ctx context.Context) {
	var offers sync.WaitGroup
	defer offers.Wait()
	var offered sync.Map // by member
	for ; ctx.Err() == nil; s.leadership.changeOr(ctx, periodic.Until(s.config.Platform.Interval(standbyInterval))) {
		if s.leadership.current() != s.Member() {
			continue
		}
		for _, member := range s.others() {
			if _, open := offered.LoadOrStore(member, true); !open {
				offers.Go(func() {
					defer offered.Delete(member)
					s.offer(ctx, member)
				})
			}
		}
	}
}

// offer returns when the member needs another standby connection, or the leader has changed.
func (s standby) offer(ctx context.Context, member uint64) {
	ctx, cancel := s.leadership.while(ctx, s.Member())
	defer cancel()
	at, err := s.locate(member)
	if err != nil {
		return
	}
	conn, err := transport.DialInTurn(ctx, at.PeerURLs, func(ctx context.Context, address string) (net.Conn, error) {
		return s.port.DialStandby(ctx, address, member)
	})
	if err == nil && s.port.ServeStandby(ctx, conn, member) == nil {
		s.logger.Warn("a member could not connect to the peer port of this leader, and uses a connection that the leader has opened",
			"member", ID(member), "hint", "check the firewall and the peer URLs of the leader")
	}
}
