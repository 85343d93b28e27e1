package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/internal/store/machine"
)

// Why a change of the members is refused. The cases are etcd's.
var (
	// ErrMemberExists is returned when the added member's id is a member's.
	ErrMemberExists = errors.New("the member already exists")
	// ErrPeerURLExists is returned when a peer URL is another member's.
	ErrPeerURLExists = errors.New("another member already has this peer URL")
	// ErrMemberNotFound is returned when the member does not exist.
	ErrMemberNotFound = machine.ErrMemberNotFound
	// ErrNotLearner is returned when the member to promote is no learner.
	ErrNotLearner = errors.New("the member is not a learner")
	// ErrLearnerNotReady is returned when the learner to promote is behind.
	ErrLearnerNotReady = errors.New("the learner has not caught up with the leader")
	// ErrTooManyLearners is returned when there are as many learners as allowed.
	ErrTooManyLearners = errors.New("there are too many learners")
	// ErrNotEnoughStarted is returned when too few members would have been
	// started for a quorum after the change.
	ErrNotEnoughStarted = errors.New("too few members have started")
	// ErrUnhealthy is returned when the leader does not reach as many members
	// as the change needs.
	ErrUnhealthy = errors.New("too few members answer")
)

// readyPercent is how much of the leader's log a learner has to have; etcd's
// number.
const readyPercent = 0.9

// check decides about a change as etcd does, and returns what raft's
// configuration is to say of the member. It completes the id of a new one.
func (c *reconfigurer) check(ctx context.Context, change *Change) (raft.Server, error) {
	members := c.machine.Members()
	servers, err := serversOf(c.raft())
	if err != nil {
		return raft.Server{}, err
	}
	switch change.Action {
	case AddMember:
		server, err := c.checkAdd(ctx, change, members)
		if !change.Learner && quorumStays(servers) {
			server.Suffrage = raft.Voter
		}
		return server, err
	case RemoveMember:
		if err := c.checkRemove(ctx, change.Member, members); err != nil {
			return raft.Server{}, err
		}
	case PromoteMember:
		if err := c.checkPromote(ctx, change.Member, members, servers); err != nil {
			return raft.Server{}, err
		}
	case UpdateMember, admitMember:
	default:
		return raft.Server{}, fmt.Errorf("unknown membership change %d", change.Action)
	}
	server, found := raftconfig.Find(servers, change.Member)
	if !found {
		return server, ErrMemberNotFound
	}
	at, err := raftconfig.ParseAddress(server.Address)
	if err != nil {
		return server, err
	}
	switch change.Action {
	case UpdateMember:
		if _, err := memberid.CheckPeerURLs(change.PeerURLs); err != nil {
			return server, err
		}
		if urlTaken(members, change.Member, change.PeerURLs) {
			return server, ErrPeerURLExists
		}
		at.PeerURLs = change.PeerURLs
	case PromoteMember:
		at.Learner, server.Suffrage = false, raft.Voter
	case admitMember:
		if !raftconfig.WaitsToVote(server) {
			return server, ErrMemberNotFound // it was removed meanwhile
		}
		server.Suffrage = raft.Voter
	}
	server.Address = at.Encode()
	return server, nil
}

// quorumStays reports whether one more voter needs no larger quorum. It can then vote before it has
// caught up: only a leader could promote it later, and its vote may be needed to elect one.
func quorumStays(servers []raft.Server) bool {
	voters := 0
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			voters++
		}
	}
	return raftconfig.Quorum(voters+1) == raftconfig.Quorum(voters)
}

func (c *reconfigurer) checkAdd(ctx context.Context, change *Change, members []machine.Member) (raft.Server, error) {
	voting := raftconfig.Voters(members)
	if c.strict {
		if !change.Learner && !enoughToAdd(voting) {
			return raft.Server{}, ErrNotEnoughStarted
		}
		if len(voting) > 1 && c.answering(ctx, voting) < raftconfig.Quorum(len(voting)+1) {
			return raft.Server{}, ErrUnhealthy
		}
	}
	// The ids of former members stay theirs.
	now := time.Now()
	change.Member = memberid.AddedMemberID(change.PeerURLs, now)
	for slices.Contains(c.machine.Membership().Removed(), change.Member) {
		now = now.Add(time.Second)
		change.Member = memberid.AddedMemberID(change.PeerURLs, now)
	}
	switch {
	case slices.ContainsFunc(members, func(m machine.Member) bool { return m.ID == change.Member }):
		return raft.Server{}, ErrMemberExists
	case urlTaken(members, change.Member, change.PeerURLs):
		return raft.Server{}, ErrPeerURLExists
	case change.Learner && len(members)-len(voting) >= c.learners:
		return raft.Server{}, ErrTooManyLearners
	}
	return raft.Server{
		Suffrage: raft.Nonvoter, ID: raftconfig.ServerID(change.Member),
		Address: raftconfig.Address{Learner: change.Learner, PeerURLs: change.PeerURLs}.Encode(),
	}, nil
}

func (c *reconfigurer) checkRemove(ctx context.Context, id uint64, members []machine.Member) error {
	voting := raftconfig.Voters(members)
	if !c.strict || slices.ContainsFunc(members, func(m machine.Member) bool { return m.ID == id && m.Learner }) {
		return nil
	}
	rest := slices.DeleteFunc(slices.Clone(voting), func(m machine.Member) bool { return m.ID == id })
	if started(rest) < raftconfig.Quorum(len(rest)) {
		return ErrNotEnoughStarted
	}
	if len(rest) == len(voting) {
		return nil // no such member
	}
	leaving := slices.DeleteFunc(voting, func(m machine.Member) bool { return m.ID != id })
	if c.answering(ctx, leaving) == 0 {
		return nil // nobody counts on it
	}
	if c.answering(ctx, rest) < raftconfig.Quorum(len(rest)) {
		return ErrUnhealthy
	}
	return nil
}

// checkPromote finds the errors in the order in which etcd does.
func (c *reconfigurer) checkPromote(ctx context.Context, id uint64, members []machine.Member, servers []raft.Server) error {
	i := slices.IndexFunc(members, func(m machine.Member) bool { return m.ID == id })
	if i < 0 {
		return ErrMemberNotFound
	}
	server, _ := raftconfig.Find(servers, id)
	if position, ok := c.positionOf(ctx, server); !ok || float64(position.logged) < readyPercent*float64(c.raft().LastIndex()) {
		return ErrLearnerNotReady
	}
	if voting := raftconfig.Voters(members); c.strict && started(voting)+1 < raftconfig.Quorum(len(voting)+1) {
		return ErrNotEnoughStarted
	}
	if !members[i].Learner {
		return ErrNotLearner
	}
	return nil
}

// answering counts those of the members that answer now, this one included.
func (c *reconfigurer) answering(ctx context.Context, members []machine.Member) int {
	answers := make(chan bool, len(members))
	for _, member := range members {
		if member.ID == c.self {
			answers <- true
			continue
		}
		go func() {
			_, ok := c.positionOf(ctx, raft.Server{ID: raftconfig.ServerID(member.ID), Address: raftconfig.Address{PeerURLs: member.PeerURLs}.Encode()})
			answers <- ok
		}()
	}
	n := 0
	for range members {
		if <-answers {
			n++
		}
	}
	return n
}

// logPosition is the last log index of a member and its last applied index.
type logPosition struct{ logged, applied uint64 }

// positionOf asks a member for its log position; ok is false when it does not answer.
func (c *reconfigurer) positionOf(ctx context.Context, server raft.Server) (_ logPosition, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	member, err := raftconfig.MemberID(server.ID)
	if err != nil {
		return logPosition{}, false
	}
	if member == c.self {
		applied, _ := c.machine.Applied()
		return logPosition{logged: c.raft().LastIndex(), applied: applied}, true
	}
	at, err := raftconfig.ParseAddress(server.Address)
	if err != nil {
		return logPosition{}, false
	}
	client, err := c.peers.ready(ctx, member, at.PeerURLs)
	if err != nil {
		return logPosition{}, false
	}
	response, err := client.Term(ctx, &peerpb.TermRequest{})
	return logPosition{response.GetLogged(), response.GetApplied()}, err == nil
}

// started counts the members that have been started once: they have a name.
func started(members []machine.Member) int {
	n := 0
	for _, member := range members {
		if member.Name != "" {
			n++
		}
	}
	return n
}

// enoughToAdd is etcd's rule: with the new member, which counts as not
// started, there is still a quorum, or there is one member only.
func enoughToAdd(voting []machine.Member) bool {
	n := started(voting)
	return n == 1 && len(voting) == 1 || n >= raftconfig.Quorum(len(voting)+1)
}

func urlTaken(members []machine.Member, by uint64, peerURLs []string) bool {
	return slices.ContainsFunc(members, func(m machine.Member) bool {
		return m.ID != by && slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(peerURLs, u) })
	})
}
