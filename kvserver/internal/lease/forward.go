package lease

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/internal/lease/leasepb"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// retryInterval is how long to wait before the leader is asked again.
const retryInterval = 50 * time.Millisecond

// Renew renews a lease and returns its TTL in seconds. If this member is not the
// leader, it asks the leader. The error is ErrNotFound, or ctx's error if no leader
// answered in time.
func (k *Keeper) Renew(ctx context.Context, id int64) (int64, error) {
	response, err := k.askLeader(ctx, id, k.renewal, leasepb.LeasesClient.Renew)
	return response.GetGranted(), err
}

// TimeToLive returns the granted and the remaining TTL in seconds. If this member is
// not the leader, it asks the leader. Errors are those of Renew.
func (k *Keeper) TimeToLive(ctx context.Context, id int64) (granted, left int64, err error) {
	response, err := k.askLeader(ctx, id, k.leftHere, leasepb.LeasesClient.TimeToLive)
	return response.GetGranted(), response.GetLeft(), err
}

// A question about a lease is answered by this member or by another one. It may be asked twice.
type (
	localQuestion  func(ctx context.Context, id int64, quorum replica.Quorum) (lease machine.Lease, left time.Duration, err error)
	remoteQuestion func(leasepb.LeasesClient, context.Context, *leasepb.LeaseRequest, ...grpc.CallOption) (*leasepb.LeaseResponse, error)
)

func (k *Keeper) renewal(ctx context.Context, id int64, quorum replica.Quorum) (machine.Lease, time.Duration, error) {
	lease, err := k.renewHere(ctx, id, quorum)
	return lease, seconds(lease.TTL), err
}

func responseOf(lease machine.Lease, left time.Duration) *leasepb.LeaseResponse {
	return &leasepb.LeaseResponse{Granted: lease.TTL, Left: int64(left.Seconds())}
}

// askLeader tries until a leader answers or ctx ends. This member can become the leader meanwhile.
func (k *Keeper) askLeader(ctx context.Context, id int64, here localQuestion, there remoteQuestion) (*leasepb.LeaseResponse, error) {
	for {
		if lease, left, err := here(ctx, id, replica.Quorum{}); !errors.Is(err, ErrNotLeader) {
			return responseOf(lease, left), err
		}
		var response *leasepb.LeaseResponse
		err := k.config.Replica.AskLeader(ctx, func(ctx context.Context, conn grpc.ClientConnInterface, quorum replica.Quorum) (err error) {
			response, err = there(leasepb.NewLeasesClient(conn), ctx, &leasepb.LeaseRequest{Id: id, Term: quorum.Term, Voters: quorum.Voters})
			return err
		})
		switch {
		case err == nil && response.GetNotFound():
			return nil, ErrNotFound
		case err == nil && !response.GetNotLeader():
			return response, nil
		}
		timer := time.NewTimer(retryInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil, ctx.Err()
		}
	}
}

// Service answers the other members. The keeper starts after the peer port is open;
// until then the service does not answer as the leader.
type Service struct {
	leasepb.UnimplementedLeasesServer
	keeper atomic.Pointer[Keeper]
}

// NewService registers the service.
func NewService(registrar grpc.ServiceRegistrar) *Service {
	s := &Service{}
	leasepb.RegisterLeasesServer(registrar, s)
	return s
}

// Answer makes the keeper answer; it is called once.
func (s *Service) Answer(k *Keeper) { s.keeper.Store(k) }

// Renew implements leasepb.LeasesServer.
func (s *Service) Renew(ctx context.Context, request *leasepb.LeaseRequest) (*leasepb.LeaseResponse, error) {
	return s.answer(func(k *Keeper) (machine.Lease, time.Duration, error) {
		return k.renewal(ctx, request.GetId(), quorumOf(request))
	})
}

// TimeToLive implements leasepb.LeasesServer.
func (s *Service) TimeToLive(ctx context.Context, request *leasepb.LeaseRequest) (*leasepb.LeaseResponse, error) {
	return s.answer(func(k *Keeper) (machine.Lease, time.Duration, error) {
		return k.leftHere(ctx, request.GetId(), quorumOf(request))
	})
}

func quorumOf(request *leasepb.LeaseRequest) replica.Quorum {
	return replica.Quorum{Term: request.GetTerm(), Voters: request.GetVoters()}
}

func (s *Service) answer(ask func(*Keeper) (machine.Lease, time.Duration, error)) (*leasepb.LeaseResponse, error) {
	k := s.keeper.Load()
	if k == nil {
		return &leasepb.LeaseResponse{NotLeader: true}, nil
	}
	lease, left, err := ask(k)
	switch {
	case errors.Is(err, ErrNotFound):
		return &leasepb.LeaseResponse{NotFound: true}, nil
	case err != nil:
		return &leasepb.LeaseResponse{NotLeader: true}, nil //nolint:nilerr // the answer says it
	}
	return responseOf(lease, left), nil
}
