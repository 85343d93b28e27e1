package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/sockets"
)

// elector starts an election as soon as a quorum of the voters has no leader. raft
// alone lets each member wait for a random time and then ask the others, who refuse
// until they have waited, too.
//
// A member that has lost its leader asks the others. When a quorum has lost it, the
// member with the newest log starts an election as in a leadership transfer, so that
// no member refuses it because of the old leader. raft's votes alone decide whether
// it wins. If the answers do not arrive, raft's timers start elections.
type elector struct {
	*engine
	peers *peers
}

const (
	// checkInterval is the longest time between two checks of the leader.
	checkInterval = 50 * time.Millisecond
	// noQuorumInterval is the longest time between two rounds of questions while
	// there is no quorum.
	noQuorumInterval = 500 * time.Millisecond
	// lateAnswers is how long a quorum without a leader waits for the answers of
	// the other members, one of which may be the leader.
	lateAnswers = 30 * time.Millisecond
)

// peerState is what a member reports of the leader, and of itself as a candidate.
type peerState struct {
	view                peerpb.SuccessionResponse_View
	member              uint64
	canStand            bool
	lastTerm, lastIndex uint64
}

// betterThan is the order in which members should become candidates.
func (r peerState) betterThan(other peerState) bool {
	switch {
	case r.canStand != other.canStand:
		return r.canStand
	case r.compareLog(other) != 0:
		return r.compareLog(other) > 0
	default:
		return r.member < other.member
	}
}

func (r peerState) compareLog(other peerState) int {
	return cmp.Or(cmp.Compare(r.lastTerm, other.lastTerm), cmp.Compare(r.lastIndex, other.lastIndex))
}

// shouldStand reports whether r is the best candidate among the members without a leader, and
// can win: a member with a newer log does not vote for it.
func (r peerState) shouldStand(others []peerState, quorum int) bool {
	votes := 1
	for _, other := range others {
		if other.betterThan(r) {
			return false
		}
		if r.compareLog(other) >= 0 {
			votes++
		}
	}
	return r.canStand && votes >= quorum
}

// run works until ctx ends.
func (e *elector) run(ctx context.Context) {
	if !e.config.HastenElection {
		tick(ctx, e.config.ElectionTimeout) // a leader may be about to send a heartbeat
	}
	check := min(checkInterval, e.config.ElectionTimeout/20)
	for pause, longer := check, time.Duration(0); ; {
		begun := time.Now()
		select {
		case <-e.detector.Woken():
			longer = 0
		case <-time.After(pause):
			// While this process did not run, it received no messages.
			e.detector.IgnorePause(time.Since(begun) - pause)
		case <-ctx.Done():
			return
		}
		e.checkLeader(ctx)
		if !e.leaderless() {
			pause, longer = max(check, e.untilTimeout()), 0
			continue
		}
		if term, _ := e.view(); e.isBestCandidate(ctx) && e.leaderless() && e.becomeFollower(ctx, term) {
			e.startElection(ctx)
		}
		longer += check / 5
		pause = min(check+longer, e.config.Platform.Interval(noQuorumInterval), e.config.ElectionTimeout/2)
	}
}

// untilTimeout is how long nothing has to be checked, unless the detector wakes
// the elector.
func (e *elector) untilTimeout() time.Duration {
	if leader := e.follows(); leader != e.Member() {
		return e.detector.UntilTimeout(leader, e.config.ElectionTimeout)
	}
	return e.config.ElectionTimeout
}

// leaderless reports whether this member is a voter and has no leader.
func (e *elector) leaderless() bool {
	instance := e.currentRaft()
	if instance == nil || instance.State() == raft.Leader || e.detector.HasLeader(e.follows(), e.config.ElectionTimeout) {
		return false
	}
	voters, err := e.voters()
	_, votes := voters[e.Member()]
	return err == nil && votes
}

// checkLeader finds out whether a leader that has closed its connections has
// failed: nothing listens at its addresses any more, or it reports that it is not the
// leader, because it was restarted.
func (e *elector) checkLeader(ctx context.Context) {
	leader := e.follows()
	if leader == 0 || leader == e.Member() || !e.detector.Suspects(leader) {
		return
	}
	at, err := e.locate(leader)
	if err != nil {
		return
	}
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, e.config.ElectionTimeout/4)
	defer cancel()
	if e.isDown(ctx, leader, at) || e.ask(ctx, leader, at).view == peerpb.SuccessionResponse_LEADERLESS {
		e.detector.MarkFailed(leader, begun)
	}
}

// isDown reports whether no process listens at any peer URL of the member, or
// whatever listens there, such as a proxy, closes the connection at once.
func (e *elector) isDown(ctx context.Context, member uint64, at raftconfig.Address) bool {
	for _, peerURL := range at.PeerURLs {
		conn, err := e.port.Dial(ctx, peerport.RPC, sockets.Address(peerURL), member)
		if err == nil {
			_ = conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, io.EOF) {
			return false
		}
	}
	return true
}

// isBestCandidate reports whether a quorum has no leader, no member knows one, and
// this member should start the election.
func (e *elector) isBestCandidate(ctx context.Context) bool {
	voters, err := e.voters()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(e.config.ElectionTimeout/2, noQuorumInterval))
	defer cancel()
	lost := e.follows()
	answers, due := make(chan peerState, len(voters)), 0
	for member, at := range voters {
		if member != e.Member() && member != lost {
			due++
			go func() { answers <- e.ask(ctx, member, at) }()
		}
	}
	own, quorum := e.report(), raftconfig.Quorum(len(voters))
	var leaderless []peerState
	var enough <-chan time.Time
	for ; due > 0; due-- {
		if 1+len(leaderless) >= quorum && enough == nil {
			enough = time.After(lateAnswers)
		}
		select {
		case other := <-answers:
			switch other.view {
			case peerpb.SuccessionResponse_LED:
				return false
			case peerpb.SuccessionResponse_LEADERLESS:
				leaderless = append(leaderless, other)
			}
		case <-enough:
			due = 1
		}
	}
	return own.shouldStand(leaderless, quorum)
}

// ask returns the report of another member, an empty one if it does not answer.
func (e *elector) ask(ctx context.Context, member uint64, at raftconfig.Address) peerState {
	client, err := e.peers.ready(ctx, member, at.PeerURLs)
	if err != nil {
		return peerState{}
	}
	answer, err := client.Succession(ctx, &peerpb.SuccessionRequest{Origin: e.Member()})
	if err != nil {
		return peerState{}
	}
	if answer.GetView() == peerpb.SuccessionResponse_LEADERLESS {
		// A member that has missed an election would stand in a term in which the others have voted.
		if other, err := client.Term(ctx, &peerpb.TermRequest{}); err == nil && other.GetTerm() > e.currentRaft().CurrentTerm() {
			e.becomeFollower(ctx, other.GetTerm())
		}
	}
	return peerState{answer.GetView(), member, answer.GetCanStand(), answer.GetLastTerm(), answer.GetLastIndex()}
}

// report returns the state of this member.
func (e *elector) report() peerState {
	instance := e.currentRaft()
	if instance == nil {
		return peerState{}
	}
	state := instance.State()
	own := logState(instance)
	own.member, own.canStand = e.Member(), (state == raft.Follower || state == raft.Candidate) && !e.stalled()
	switch {
	case state == raft.Leader && !e.stalled():
		own.view = peerpb.SuccessionResponse_LED
	case e.leaderless():
		own.view = peerpb.SuccessionResponse_LEADERLESS
	case e.detector.HasLeader(e.follows(), e.config.ElectionTimeout):
		own.view = peerpb.SuccessionResponse_LED
	}
	return own
}

// logState returns the end of the log, without reading the disk.
func logState(instance *raft.Raft) (own peerState) {
	stats := instance.Stats()
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(stats[name], 10, 64) // always a number
		return n
	}
	own.lastTerm, own.lastIndex = number("last_log_term"), number("last_log_index")
	if snapshot := number("last_snapshot_index"); snapshot > own.lastIndex {
		own.lastTerm, own.lastIndex = number("last_snapshot_term"), snapshot
	}
	return own
}

// announceElection makes the other voters wait for the vote request of this member.
// Without it they could time out first and start elections themselves.
func (e *elector) announceElection(ctx context.Context) {
	voters, err := e.voters()
	if err != nil {
		return
	}
	for member, at := range voters {
		if member == e.Member() || member == e.follows() {
			continue
		}
		client, err := e.peers.client(member, at.PeerURLs)
		if err != nil {
			continue
		}
		go func() {
			sending, cancel := context.WithTimeout(ctx, e.config.ElectionTimeout)
			defer cancel()
			_, _ = client.Succession(sending, &peerpb.SuccessionRequest{Origin: e.Member(), Stands: true}) // raft asks them as well
		}()
	}
}

// becomeFollower makes raft a follower in the term, with a heartbeat that names no leader, and reports
// whether that worked. A member that has long been without a quorum is a candidate that waits for
// pre-votes, and ignores TimeoutNow.
func (e *elector) becomeFollower(ctx context.Context, term uint64) bool {
	instance := e.currentRaft()
	if instance.State() == raft.Candidate || instance.CurrentTerm() < term {
		answered := make(chan raft.RPCResponse, 1)
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
		select {
		case e.transport.Inbox() <- raft.RPC{Command: heartbeat, RespChan: answered}:
		case <-time.After(checkInterval): // raft is busy, possibly with an election
			return false
		}
		select {
		case <-answered:
		case <-ctx.Done():
			return false
		}
	}
	return instance.State() == raft.Follower && instance.CurrentTerm() == term
}

// startElection makes the raft of this member start an election at once.
func (e *elector) startElection(ctx context.Context) {
	e.detector.ElectionStarted()
	e.announceElection(ctx)
	e.logger.Info("starting an election: a quorum of members has no leader", "term", e.currentRaft().CurrentTerm()+1)
	answered := make(chan raft.RPCResponse, 1)
	select {
	case e.transport.Inbox() <- raft.RPC{Command: timeoutNow(e.Member()), RespChan: answered}:
	case <-ctx.Done():
	}
}

func timeoutNow(sender uint64) *raft.TimeoutNowRequest {
	id := []byte(raftconfig.ServerID(sender))
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id}}
}
