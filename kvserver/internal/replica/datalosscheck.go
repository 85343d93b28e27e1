package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/peerpb"
)

// dataLossCheck finds out whether a member without data is new or has lost its data.
// The other initial members know it. A member that lost its data must not vote: it
// has forgotten its votes and the writes that it acknowledged.
//
// Members that do not answer before the cluster is created are asked again when they
// open a raft connection to this member: they answer this question before their raft
// starts. Without an answer the connection is refused, and the next one asks again.
//
// The check ends when this member announces itself to a leader: from then on the
// others know that it has started.
type dataLossCheck struct {
	*local
	mu sync.Mutex // held while unasked is changed
	// unasked are the initial members that have not answered yet.
	unasked []uint64
	// questions are those in progress. All connections of a member share one
	// question.
	questions map[uint64]*question
}

type question struct {
	answered chan struct{} // closed when err is set
	err      error
}

func newDataLossCheck(l *local) *dataLossCheck {
	c := &dataLossCheck{local: l, questions: map[uint64]*question{}}
	for _, id := range l.identity.Unasked {
		c.unasked = append(c.unasked, uint64(id))
	}
	if !l.identity.Founded && !l.identity.Joined {
		for _, peer := range l.config.Cluster.Peers {
			if peer.ID != l.Member() {
				c.unasked = append(c.unasked, peer.ID)
			}
		}
	}
	return c
}

// askAll asks every initial member once. Members that do not answer are new like
// this one, or down.
func (c *dataLossCheck) askAll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dataLossTimeout)
	defer cancel()
	c.mu.Lock()
	unasked := slices.Clone(c.unasked)
	c.mu.Unlock()
	answers := make(chan error, len(unasked))
	for _, member := range unasked {
		go func() { answers <- c.ask(ctx, member) }()
	}
	for range unasked {
		if err := <-answers; errors.Is(err, ErrWiped) {
			return err
		}
	}
	select {
	case err := <-c.failed: // an answer for admit has ended these questions
		return err
	default:
		return c.ctx.Err()
	}
}

// ask asks a member, unless it has answered already. The error is ErrWiped if this
// member had data.
func (c *dataLossCheck) ask(ctx context.Context, member uint64) error {
	c.mu.Lock()
	asked := !slices.Contains(c.unasked, member)
	c.mu.Unlock()
	if asked {
		return nil
	}
	response, err := askMembers(ctx, &c.config, c.peerURLs(member))
	if err != nil {
		return fmt.Errorf("ask member %x whether this member had data before: %w", member, err)
	}
	if !c.isOwnCluster(response) {
		return fmt.Errorf("a member of another cluster, %x, answers at the address of member %x", response.GetCluster(), member)
	}
	if err := c.checkMembers(response); err != nil {
		return err
	}
	c.forget(member)
	return nil
}

// peerURLs returns the peer URLs of an initial member, which may have changed since
// the cluster was created.
func (c *dataLossCheck) peerURLs(id uint64) []string {
	for _, member := range c.machine.Members() {
		if member.ID == id {
			return member.PeerURLs
		}
	}
	at := slices.IndexFunc(c.config.Cluster.Peers, func(p memberid.Peer) bool { return p.ID == id })
	if at < 0 {
		return nil
	}
	return c.config.Cluster.Peers[at].PeerURLs
}

// isOwnCluster reports whether an answer comes from the cluster that the flags describe. Its ID
// differs from the derived one after a restore or a membership change, but the IDs of its initial
// members still follow from the token.
func (c *dataLossCheck) isOwnCluster(response *peerpb.MembersResponse) bool {
	ids := slices.Clone(response.GetRemoved())
	for _, member := range response.GetMembers() {
		ids = append(ids, member.GetId())
	}
	return response.GetCluster() == c.Cluster() ||
		slices.ContainsFunc(c.config.Cluster.Peers, func(p memberid.Peer) bool { return slices.Contains(ids, p.ID) })
}

// checkMembers looks for this member in the member list of another one, also by its
// peer URLs: it may have another ID there if it was added later.
func (c *dataLossCheck) checkMembers(response *peerpb.MembersResponse) error {
	self := c.config.Self
	if slices.Contains(response.GetRemoved(), c.Member()) {
		return hint.Add(fmt.Errorf("%w: member %x was removed from the running cluster", ErrWiped, c.Member()), "add it again with `etcdctl member add` and start it with --initial-cluster-state existing")
	}
	for _, member := range response.GetMembers() {
		if member.GetId() == c.Member() || sameURLs(member.GetPeerUrls(), self.PeerURLs) {
			if err := checkNotStarted(member, c.config.Dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit decides whether another member may open a connection.
func (c *dataLossCheck) admit(protocol peerport.Protocol, member uint64) error {
	if protocol != peerport.Raft {
		return nil
	}
	c.mu.Lock()
	if !slices.Contains(c.unasked, member) {
		c.mu.Unlock()
		return nil
	}
	asked := c.questions[member]
	if asked == nil {
		asked = &question{answered: make(chan struct{})}
		c.questions[member] = asked
		go c.answer(member, asked)
	}
	c.mu.Unlock()
	<-asked.answered
	return asked.err
}

// answer is not bound by dataLossTimeout: on a slow link no question would ever be answered.
func (c *dataLossCheck) answer(member uint64, asked *question) {
	defer close(asked.answered)
	switch asked.err = c.ask(c.ctx, member); {
	case errors.Is(asked.err, ErrWiped):
		c.fail(asked.err)
	case asked.err != nil:
		c.logger.Warn("refusing an initial member until it answers whether this member had data before", "member", ID(member), "error", asked.err,
			"hint", "let this member connect to its peer URL; if that has changed, remove this member and add it again")
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.questions, member)
	}
}

// end ends the check for all members. It waits for the questions in progress: once
// this member has announced itself, their answers would be that it has started before.
func (c *dataLossCheck) end() {
	c.mu.Lock()
	for open := c.openQuestion(); open != nil; open = c.openQuestion() {
		c.mu.Unlock()
		<-open.answered
		c.mu.Lock()
	}
	changed := len(c.unasked) > 0
	c.unasked = nil
	c.mu.Unlock()
	if changed {
		c.save(func(*Identity) {})
	}
}

// openQuestion returns a question that is not answered, if there is one.
func (c *dataLossCheck) openQuestion() *question {
	for _, asked := range c.questions {
		select {
		case <-asked.answered:
		default:
			return asked
		}
	}
	return nil
}

func (c *dataLossCheck) forget(answered uint64) {
	c.mu.Lock()
	c.unasked = slices.DeleteFunc(c.unasked, func(id uint64) bool { return id == answered })
	c.mu.Unlock()
	c.save(func(*Identity) {})
}

// save changes the stored identity, together with the list of members that have not
// answered yet.
func (c *dataLossCheck) save(change func(*Identity)) {
	c.updateIdentity(func(i *Identity) {
		c.mu.Lock()
		defer c.mu.Unlock()
		i.Unasked = make([]ID, len(c.unasked))
		for at, id := range c.unasked {
			i.Unasked[at] = ID(id)
		}
		change(i)
	})
}
