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

// survey asks the other voters how fast they are, four times in an election timeout.
type survey struct {
	*engine
	latest  atomic.Pointer[peerSpeeds]
	commits timing.Trail
}

func (s *survey) interval() time.Duration { return s.config.ElectionTimeout / 4 }

func (s *survey) run(ctx context.Context) {
	for tick(ctx, s.interval()) {
		s.commits.Reach(s.committed(), time.Now())
		speeds := s.askAll(ctx)
		s.latest.Store(&speeds)
		s.allowForSyncs(speeds.quorumSync(atWorst(&s.log.Writes, time.Now())))
	}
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
	return peerSpeed{answer, member, time.Since(began)}
}

// answer adds the speed of this member.
func (s *survey) answer(response *peerpb.TermResponse) {
	now := time.Now()
	response.Sync = int64(atWorst(&s.log.Writes, now))
	response.Delay = max(1, response.GetSync(), int64(atWorst(&s.progress.applies, now)))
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
