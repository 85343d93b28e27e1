package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"muster/kvserver/replica/internal/raftconfig"
	"muster/kvserver/replica/internal/timing"
	"muster/kvserver/replica/peerpb"
)

const (
	// The present speed of a member is the median of its latest speedSamples within speedWindow.
	speedSamples = 5
	speedWindow  = 10 * time.Second
)

// survey asks the other voters how fast they are, four times in an election timeout.
type survey struct {
	*engine
	latest  atomic.Pointer[[]peerSpeed]
	commits timing.Trail
}

// peerSpeed is the result of one question.
type peerSpeed struct {
	*peerpb.TermResponse // nil without an answer
	member               uint64
	roundTrip            time.Duration
}

func (s *survey) interval() time.Duration { return s.config.ElectionTimeout / 4 }

func (s *survey) run(ctx context.Context) {
	for tick(ctx, s.interval()) {
		s.commits.Reach(s.committed(), time.Now())
		speeds := s.askAll(ctx)
		s.latest.Store(&speeds)
	}
}

func (s *survey) askAll(ctx context.Context) (speeds []peerSpeed) {
	voters, err := s.voters()
	if err != nil {
		return nil
	}
	for member := range voters {
		if member != s.Member() {
			speeds = append(speeds, peerSpeed{member: member})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*s.interval())
	defer cancel()
	var asking sync.WaitGroup
	for i, peer := range speeds {
		asking.Go(func() { speeds[i] = s.ask(ctx, peer.member, voters[peer.member]) })
	}
	asking.Wait()
	return speeds
}

func (s *survey) ask(ctx context.Context, member uint64, at raftconfig.Address) peerSpeed {
	began := time.Now()
	client, err := s.peers.client(member, at.PeerURLs)
	if err != nil {
		return peerSpeed{member: member}
	}
	answer, _ := client.Term(ctx, &peerpb.TermRequest{WithSpeed: true}) // nil says it
	return peerSpeed{answer, member, time.Since(began)}
}

func (s *survey) speeds() []peerSpeed {
	if latest := s.latest.Load(); latest != nil {
		return *latest
	}
	return nil
}

// delay returns how long this member takes for one step of a write. It is never 0.
func (s *survey) delay(now time.Time) time.Duration {
	return max(1, present(&s.log.Writes, now), present(&s.progress.applies, now))
}

func present(operations *timing.Operations, now time.Time) time.Duration {
	median, _ := operations.Median(speedSamples, now.Add(-speedWindow))
	return max(median, operations.Pending(now))
}
