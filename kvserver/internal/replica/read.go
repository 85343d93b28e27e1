package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
)

// After a round with at least busyRound reads, the next round waits restFactor times
// as long as that one took, but at most longestRest. A round costs every member a
// few messages, however many reads share it, and with that many readers the messages
// slow down all of them.
const (
	busyRound   = 32
	restFactor  = 3
	longestRest = 5 * time.Millisecond
)

// readIndex covers every write that was acknowledged before a read began. Its entry need not be committed yet. If a later
// term begins below index, that entry was lost with the leader of term, and nobody has acknowledged it.
type readIndex struct{ index, term uint64 }

// readRequest is one caller, or one other member, waiting for a read index.
type readRequest struct {
	origin uint64
	result chan readResult // buffered
}

type readResult struct {
	index readIndex
	err   error
}

// reader obtains read indexes: an index that covers every write acknowledged before
// the request. All waiting reads share one round.
//
// In a round the leader asks a quorum, including itself, for the current term, after
// the requests were registered. While a quorum is still in the leader's term, no
// later leader can have been elected before the round began, so every write
// acknowledged before it is at or below the leader's read index. raft's own
// VerifyLeader is not used: it counts acknowledgements of messages sent before it
// was called and does not compare terms.
//
// A follower finds the quorum itself while it asks the leader for the index; see Quorum.
type reader struct {
	self       uint64
	raft       func() *raft.Raft
	leadership *leadership
	peers      *peers
	voters     func() (map[uint64]raftconfig.Address, error)
	commits    *earlyCommits
	roundTrips *roundTrips
	// roundTimeout bounds one round.
	roundTimeout time.Duration
	stopped      <-chan struct{}
	rounds       interface{ Inc() } // counts them

	mu         sync.Mutex
	responsive []uint64 // members that answered in the last round
	waiting    []readRequest
	wake       chan struct{}
}

func newReader(r *reader) *reader {
	r.wake = make(chan struct{}, 1)
	return r
}

// index returns a read index for this member. It tries again while there is no
// leader, which is safe for a read, until ctx ends or the member stops.
func (r *reader) index(ctx context.Context) (readIndex, error) {
	for {
		result := r.request(r.self)
		select {
		case got := <-result:
			if got.err == nil {
				return got.index, nil
			}
			if !errors.Is(got.err, errNotLeader) {
				return readIndex{}, got.err
			}
		case <-ctx.Done():
			return readIndex{}, ctx.Err()
		case <-r.stopped:
			return readIndex{}, ErrStopped
		}
		r.leadership.changeOr(ctx, idleRetry)
		if err := ctx.Err(); err != nil {
			return readIndex{}, err
		}
	}
}

func (r *reader) request(origin uint64) <-chan readResult {
	result := make(chan readResult, 1)
	r.mu.Lock()
	r.waiting = append(r.waiting, readRequest{origin, result})
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return result
}

// run serves rounds until ctx ends.
func (r *reader) run(ctx context.Context) {
	var serving sync.WaitGroup
	defer serving.Wait()
	rounds := newWindow(1)
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		if !r.hasWaiting() {
			continue
		}
		network := max(r.roundTrips.to(r.leadership.current()), r.roundTrips.toQuorum())
		leave := rounds.enter(ctx, network)
		r.mu.Lock()
		round := r.waiting
		r.waiting = nil
		r.mu.Unlock()
		r.rounds.Inc()
		if rounds.widens(network) {
			serving.Go(func() { r.serve(ctx, round); leave() })
			continue
		}
		begun := time.Now()
		r.serve(ctx, round)
		leave()
		if len(round) >= busyRound {
			pause(ctx, min(restFactor*time.Since(begun), longestRest))
		}
	}
}

func (r *reader) hasWaiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.waiting) > 0
}

// pause waits, though not longer than ctx.
func pause(ctx context.Context, wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (r *reader) serve(ctx context.Context, round []readRequest) {
	var result readResult
	leader := r.leadership.current()
	switch leader {
	case 0:
		result.err = errNotLeader
	case r.self:
		result.index, result.err = confirmedIndex(ctx, r)
	default:
		var foreign []readRequest
		round, foreign = splitReads(round, r.self)
		for _, request := range foreign {
			request.result <- readResult{err: errNotLeader}
		}
		if len(round) > 0 {
			result.index, result.err = r.leadersIndex(ctx, leader)
		}
	}
	for _, request := range round {
		request.result <- result
	}
}

func splitReads(round []readRequest, self uint64) (own, foreign []readRequest) {
	for _, request := range round {
		if request.origin == self {
			own = append(own, request)
		} else {
			foreign = append(foreign, request)
		}
	}
	return own, foreign
}

// leadersIndex is a follower's round.
func (r *reader) leadersIndex(ctx context.Context, leader uint64) (readIndex, error) {
	ctx, expire := context.WithTimeout(ctx, r.roundTimeout)
	defer expire()
	commit := r.raft().CommitIndex()
	var response *peerpb.ReadIndexResponse
	err := r.askLeader(ctx, leader, func(ctx context.Context, conn grpc.ClientConnInterface, quorum Quorum) (err error) {
		request := &peerpb.ReadIndexRequest{Origin: r.self, Commit: commit, Term: quorum.Term, Voters: quorum.Voters}
		response, err = peerpb.NewPeerClient(conn).ReadIndex(ctx, request)
		return err
	})
	if err != nil {
		return readIndex{}, fmt.Errorf("%w: ask leader %x: %w", errNotLeader, leader, err)
	}
	// A leader that knows fewer committed entries than this member was set back.
	if response.GetNotLeader() || response.GetIndex() < commit {
		return readIndex{}, errNotLeader
	}
	return readIndex{response.GetIndex(), response.GetTerm()}, nil
}
