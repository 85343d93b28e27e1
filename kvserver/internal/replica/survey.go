package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/internal/replica/peerpb"
)

// survey asks the other voters how fast they are, four times in an election timeout.
type survey struct {
	*engine
	latest atomic.Pointer[peerSpeeds]
	judged atomic.Pointer[verdict]
	// commits are those of this member, and applied is the highest applied index of the others.
	commits, applied timing.Trail
	starvation       timing.Starvation
}

func (s *survey) interval() time.Duration { return s.config.ElectionTimeout / 4 }

func (s *survey) run(ctx context.Context) {
	idleRounds := 0
	for s.starvation.Sleep(ctx, s.interval()) {
		s.commits.Reach(s.committed(), time.Now())
		if idleRounds++; !s.isIdle() {
			idleRounds = 0
		}
		if idleRounds > idleEvery && idleRounds%idleEvery != 0 {
			continue
		}
		speeds := s.askAll(ctx)
		s.latest.Store(&speeds)
		s.measureDistance(speeds)
		s.allowForSyncs(speeds.quorumSync(atWorst(&s.log.Writes, time.Now())))
		s.judge(speeds)
		for _, peer := range speeds.peers {
			s.applied.Reach(peer.GetApplied(), time.Now())
		}
	}
}

// idleEvery is in which of its rounds an idle member asks. A write or a delay of its own ends that at once.
const idleEvery = 8

// isIdle reports whether nothing was written since all voters last answered, and no member is in trouble.
func (s *survey) isIdle() bool {
	applied, _ := s.machine.Applied()
	for _, peer := range s.speeds().peers {
		if !peer.tells() || peer.GetSuspect() || peer.GetApplied() != applied {
			return false
		}
	}
	troubled := s.leadership.current() == 0 || s.verdict().score > 0 || s.bottleneck(atWorst).delay >= slowStep
	return !troubled && s.currentRaft().LastIndex() == applied
}

func (s *survey) bottleneck(estimate func(*timing.Operations, time.Time) time.Duration) bottleneck {
	now := time.Now()
	applied, _ := s.machine.Applied()
	return delays{
		sync: estimate(&s.log.Writes, now), apply: estimate(&s.progress.applies, now),
		processor: wakeUps * estimate(&s.starvation.Operations, now), behind: s.applied.Behind(applied, now),
	}.bottleneck()
}

// measureDistance finds the round trip to the nearest quorum of the voters that have answered.
func (s *survey) measureDistance(speeds peerSpeeds) {
	for _, peer := range speeds.peers {
		if peer.TermResponse != nil {
			s.roundTrips.observe(peer.member, peer.roundTrip)
		}
	}
	if shortest, ok := speeds.toQuorum(func(p peerSpeed) time.Duration { return s.roundTrips.to(p.member) }); ok {
		s.roundTrips.quorum.Store(int64(shortest))
	}
}

func (s *survey) judge(others peerSpeeds) {
	before := s.verdict()
	now := before.next(s.bottleneck(sustained), others, s.config.ElectionTimeout)
	s.judged.Store(&now)
	// The survey must go on while the log is on a disk that hangs.
	switch {
	case now.slow && !before.slow:
		s.config.Metrics.Slow.WithLabelValues(string(now.own.reason)).Set(1)
		s.tasks.Go(func() {
			s.logger.Warn("this member is much slower than the others", "reason", now.own.reason, "delay", now.own.delay, "delay-there", time.Duration(now.faster.GetDelay()))
		})
	case now.slow && now.own.reason != before.own.reason:
		s.config.Metrics.Slow.WithLabelValues(string(now.own.reason)).Set(1)
		s.config.Metrics.Slow.DeleteLabelValues(string(before.own.reason))
	case before.slow && !now.slow:
		s.config.Metrics.Slow.Reset()
		s.tasks.Go(func() { s.logger.Info("this member is no longer much slower than a quorum of the others") })
	}
}

func (s *survey) verdict() verdict {
	if judged := s.judged.Load(); judged != nil {
		return *judged
	}
	return verdict{}
}

func (s *survey) askAll(ctx context.Context) (speeds peerSpeeds) {
	voters, err := s.voters()
	if err != nil {
		return speeds
	}
	speeds.quorum = raftconfig.Quorum(len(voters))
	for member := range voters {
		if member != s.Member() {
			speeds.peers = append(speeds.peers, peerSpeed{member: member})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*s.interval())
	defer cancel()
	var asking sync.WaitGroup
	for i, peer := range speeds.peers {
		asking.Go(func() { speeds.peers[i] = s.ask(ctx, peer.member, voters[peer.member]) })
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
	answer, _ := client.Term(ctx, &peerpb.TermRequest{WithSpeed: true}) // nil after an error
	return peerSpeed{answer, member, time.Since(began), answer == nil && time.Since(began) > s.interval()}
}

// answer adds the speed of this member.
func (s *survey) answer(response *peerpb.TermResponse) {
	now := time.Now()
	response.Sync = int64(atWorst(&s.log.Writes, now))
	response.Delay = max(1, int64(s.bottleneck(atWorst).delay))
	response.Suspect = s.verdict().score > 0
}

func (s *survey) speeds() peerSpeeds {
	if latest := s.latest.Load(); latest != nil {
		return *latest
	}
	return peerSpeeds{}
}

// givesWay reports whether this member must be silent as the leader. If the disks of the others are
// about as slow, an election would only add to the wait.
func (s *survey) givesWay() bool {
	return s.stalled() && s.diskPending(time.Now()) > 2*s.speeds().quorumSync()
}

// electionSyncs is how many syncs an election takes in turn: two of the candidate, and four of a voter.
const electionSyncs = 6

// allowForSyncs gives elections on slow disks the time to end before the next one begins.
func (s *survey) allowForSyncs(each time.Duration) {
	timeout := s.config.ElectionTimeout
	extra := (electionSyncs * min(each, 2*timeout)).Truncate(timeout / 2)
	if before := s.detector.ExtendElections(extra); before == extra {
		return
	}
	s.reloading.Lock()
	defer s.reloading.Unlock()
	instance := s.currentRaft()
	settings := instance.ReloadableConfig()
	settings.ElectionTimeout = s.voteTimeout() + extra
	if err := instance.ReloadConfig(settings); err != nil {
		s.logger.Warn("cannot adjust the time for an election", "error", err)
	}
}
