package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/internal/replica/internal/plant"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
)

// askMoreAfter is how late an answer may be before the other members are asked, too.
const askMoreAfter = 5 * time.Millisecond

// Quorum goes with a request of a follower to the leader. The follower uses the answer only if it finds a quorum of
// Voters in Term after the request has begun, so the leader need not ask anybody. The zero value promises nothing.
type Quorum struct {
	Term   uint64
	Voters []uint64 // sorted
}

// LeaderCall is a request to the leader that may be sent twice. Its context ends when the leader changes.
type LeaderCall func(ctx context.Context, conn grpc.ClientConnInterface, quorum Quorum) error

// AskLeader sends a request to a service of Config.PeerServices on the leader, and confirms that leader at the same time; see
// ConfirmedBy. Only the last call counts. The error can be ErrNoOtherLeader.
func (r *Replica) AskLeader(ctx context.Context, call LeaderCall) error {
	leader := r.leadership.current()
	if leader == 0 || leader == r.Member() {
		return ErrNoOtherLeader
	}
	return r.reader.askLeader(ctx, leader, call)
}

// ConfirmedBy reports whether the sender of a request proves that this member leads. That holds only for this request:
// another one may have begun later, after a new leader was elected.
func (r *Replica) ConfirmedBy(quorum Quorum) bool {
	_, ok := r.reader.indexFor(quorum)
	return ok
}

func (r *reader) askLeader(ctx context.Context, leader uint64, call LeaderCall) error {
	voters, err := r.voters()
	if err != nil {
		return err
	}
	at, ok := voters[leader]
	if !ok {
		return fmt.Errorf("leader %x: %w", leader, errUnknownMember)
	}
	ctx, cancel := r.leadership.while(ctx, leader)
	defer cancel()
	conn, err := r.peers.readyConn(ctx, leader, at.PeerURLs)
	if err != nil {
		return err
	}
	// The request has begun, so this term is as good as one that the leader would ask for.
	quorum := Quorum{r.raft().CurrentTerm(), slices.Sorted(maps.Keys(voters))}
	others, missing := r.toAsk(voters, leader)
	if missing <= 0 {
		return call(ctx, conn, quorum)
	}
	confirmed := make(chan bool, 1)
	go func() { confirmed <- r.confirm(ctx, quorum.Term, voters, others, missing) }()
	if err := call(ctx, conn, quorum); err != nil {
		return err
	}
	select {
	case ok = <-confirmed:
	case <-time.After(2*askMoreAfter + r.roundTrips.toQuorum()): // this member may reach only the leader
		ok = false
	}
	if ok {
		return nil
	}
	return call(ctx, conn, Quorum{})
}

// indexFor returns the read index for a follower that finds a quorum of the leader's voters in the leader's term.
func (r *reader) indexFor(quorum Quorum) (readIndex, bool) {
	term := r.leadership.led()
	if term == 0 || quorum.Term != term {
		return readIndex{}, false
	}
	index := r.commits.readIndex(term)
	voters, err := r.voters()
	sameVoters := err == nil && slices.Equal(quorum.Voters, slices.Sorted(maps.Keys(voters)))
	return index, sameVoters && r.raft().CurrentTerm() == term
}

// confirmedIndex returns the read index once a quorum has confirmed this leader.
func confirmedIndex(ctx context.Context, r *reader) (readIndex, error) {
	switch {
	case plant.UnconfirmedReads:
		return r.commits.readIndex(r.raft().CurrentTerm()), nil
	case plant.VerifyLeader:
		index := r.commits.readIndex(r.raft().CurrentTerm())
		if err := r.raft().VerifyLeader().Error(); err != nil {
			return readIndex{}, errNotLeader
		}
		return index, nil
	}
	return r.quorumIndex(ctx)
}

// quorumIndex is the leader's round; see reader.
func (r *reader) quorumIndex(ctx context.Context) (readIndex, error) {
	term := r.leadership.led()
	if term == 0 || r.raft().CurrentTerm() != term {
		return readIndex{}, errNotLeader // or has not committed an entry of its own term yet
	}
	index := r.commits.readIndex(term)
	voters, err := r.voters()
	if err != nil {
		return readIndex{}, err
	}
	others, missing := r.toAsk(voters, r.self)
	confirmed := missing <= 0 || r.confirm(ctx, term, voters, others, missing)
	if !confirmed || r.raft().CurrentTerm() != term {
		return readIndex{}, errNotLeader
	}
	return index, nil
}

// toAsk returns the voters besides this member and the leader, starting with those that answered in the last round,
// and how many of them a quorum needs.
func (r *reader) toAsk(voters map[uint64]raftconfig.Address, leader uint64) (others []uint64, missing int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	missing = raftconfig.Quorum(len(voters))
	for member := range voters {
		switch {
		case member == r.self, member == leader:
			missing--
		case slices.Contains(r.responsive, member):
			others = slices.Insert(others, 0, member)
		default:
			others = append(others, member)
		}
	}
	return others, missing
}

// confirm reports whether the missing number of the others are in the term. It asks only so many, unless they are late.
func (r *reader) confirm(ctx context.Context, term uint64, voters map[uint64]raftconfig.Address, others []uint64, missing int) bool {
	ctx, cancel := context.WithTimeout(ctx, r.roundTimeout)
	defer cancel()
	type answer struct{ member, term uint64 }
	answers, asked := make(chan answer, len(others)), 0
	ask := func(n int) {
		for _, member := range others[:min(n, len(others))] {
			asked++
			go func() { answers <- answer{member, r.termOf(ctx, member, voters[member])} }()
		}
		others = others[min(n, len(others)):]
	}
	ask(missing)
	late := time.NewTimer(r.roundTrips.toQuorum() + askMoreAfter)
	defer late.Stop()
	var agreed []uint64
	for len(agreed) < missing && asked > 0 {
		select {
		case got := <-answers:
			asked--
			switch {
			case got.term == term:
				agreed = append(agreed, got.member)
			case got.term > term:
				return false
			default:
				ask(1)
			}
		case <-late.C:
			ask(len(others))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.responsive = agreed
	return len(agreed) >= missing
}

// termOf returns the member's current term, 0 when it does not answer.
func (r *reader) termOf(ctx context.Context, member uint64, at raftconfig.Address) uint64 {
	client, err := r.peers.ready(ctx, member, at.PeerURLs)
	if err != nil {
		return 0
	}
	response, err := client.Term(ctx, &peerpb.TermRequest{})
	if err != nil {
		return 0
	}
	return response.GetTerm()
}
