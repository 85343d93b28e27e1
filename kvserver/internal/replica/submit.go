package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/pkg/v3/idutil"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/store/machine"
)

// submitter sends the requests of this member's clients through the raft log.
type submitter struct {
	*local
	ids      *idutil.Generator
	proposer *proposer
}

// submit returns the outcome of a request once it is applied here. onlyTerm is
// as in proposal.
func (s *submitter) submit(ctx context.Context, onlyTerm uint64, request *pb.InternalRaftRequest) (Outcome, error) {
	return s.submitBetween(ctx, onlyTerm, nil, request, nil, asking{})
}

// submitBetween is submit with requests that are queued directly before and after the request. Their
// outcomes are not reported.
func (s *submitter) submitBetween(ctx context.Context, onlyTerm uint64, before []*pb.InternalRaftRequest, request *pb.InternalRaftRequest, after []*pb.InternalRaftRequest, other asking) (_ Outcome, err error) {
	s.config.Metrics.ProposalsPending.Inc()
	defer func() {
		s.config.Metrics.ProposalsPending.Dec()
		if err != nil {
			s.config.Metrics.ProposalsFailed.Inc()
		}
	}()
	began, id := time.Now(), s.ids.Next()
	request.Header = &pb.RequestHeader{
		ID:           id,
		Username:     request.GetHeader().GetUsername(),
		AuthRevision: request.GetHeader().GetAuthRevision(),
	}
	items := make([]proposal, 0, 1)
	for _, requests := range [][]*pb.InternalRaftRequest{before, {request}, after} {
		for _, each := range requests {
			encoded, err := proto.Marshal(each)
			if err != nil {
				return Outcome{}, fmt.Errorf("encode a request: %w", err)
			}
			items = append(items, proposal{abandoned: ctx.Done(), request: encoded, origin: s.Member(), onlyTerm: onlyTerm})
		}
	}
	defer s.waiters.forget(id)
	items[len(before)].settled = func(err error) {
		var unknown unknownOutcome
		switch {
		case errors.As(err, &unknown):
			s.waiters.markUnknown(id, unknown)
		case errors.Is(err, errNotLeader):
			s.waiters.reject(id)
		}
	}
	var applied <-chan Outcome
	appliedBefore, _ := s.machine.Applied()
	for {
		if applied == nil {
			applied = s.waiters.register(id)
			if err := s.proposer.add(items...); err != nil {
				return Outcome{}, err
			}
		}
		select {
		case <-other.from:
			other.from = nil
			defer s.askAnother(other.ask, request, appliedBefore)()
		case outcome := <-applied:
			if errors.Is(outcome.Err, errLost) {
				applied = nil
				continue
			}
			if errors.Is(outcome.Err, ErrNotLeading) {
				return Outcome{}, ErrNotLeading
			}
			s.config.Metrics.WriteSeconds.Observe(time.Since(began).Seconds())
			return outcome, nil
		case <-ctx.Done():
			return Outcome{}, timeoutOf(ctx)
		case <-s.ctx.Done():
			return Outcome{}, ErrStopped
		}
	}
}

// asking says from when on, and how, another member is asked for a response.
type asking struct {
	from <-chan struct{}
	ask  Ask
}

// askAnother gives the waiter of a request the response of another member, unless stop is called first.
func (s *submitter) askAnother(ask Ask, request *pb.InternalRaftRequest, after uint64) (stop func()) {
	ctx, stop := context.WithCancel(s.ctx)
	if id, response := request.GetHeader().GetID(), machine.NewReceipt(request); response != nil {
		go func() {
			if ask(ctx, id, after, response, func(term uint64) { s.waiters.absentBefore(id, term) }) {
				s.waiters.deliver([]Outcome{{ID: id, Response: response}})
			}
		}()
	}
	return stop
}

// announcer publishes the name and the client URLs of this member.
type announcer struct {
	*Replica
}

// run publishes this member and then waits until it has caught up with the cluster.
func (r *announcer) run(ctx context.Context) {
	for ctx.Err() == nil && r.leadership.current() == 0 {
		if r.leadership.changeOr(ctx, 5*r.config.ElectionTimeout); ctx.Err() == nil && r.leadership.current() == 0 {
			r.logWait()
		}
	}
	if ctx.Err() != nil {
		return
	}
	r.check.end()
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, 5*r.config.ElectionTimeout)
		go func() {
			select {
			case <-r.installed: // a request that arrives in a snapshot has no outcome
				cancel()
			case <-attempt.Done():
			}
		}()
		outcome, err := r.Propose(attempt, &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
			Member_ID:        r.Member(),
			MemberAttributes: &membershippb.Attributes{Name: r.config.Self.Name, ClientUrls: r.config.ClientURLs},
		}})
		if err == nil {
			err = outcome.Err
		}
		if err == nil {
			err = r.linearize(attempt, r.progress.cover)
		}
		cancel()
		if err == nil {
			close(r.ready)
			return
		}
		if ctx.Err() == nil && !errors.Is(err, context.Canceled) {
			r.logWait("error", err)
		}
	}
}

// logWait says why the member is not ready. While a snapshot arrives, it applies no entry, whatever the quorum does.
func (r *announcer) logWait(attributes ...any) {
	if r.transport.ReceivesSnapshot() {
		r.logger.Info("waiting for the snapshot that the leader is sending")
		return
	}
	r.logger.Info("waiting for a quorum", attributes...)
}
