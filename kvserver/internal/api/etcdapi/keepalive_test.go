package etcdapi

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine/auth"
)

// busyMember takes a second for each renewal.
type busyMember struct {
	Replica
	Store
	LeaseKeeper
}

func (busyMember) Member() uint64         { return 1 }
func (busyMember) Cluster() uint64        { return 1 }
func (busyMember) Revision() int64        { return 1 }
func (busyMember) Status() replica.Status { return replica.Status{} }
func (busyMember) Auth() *auth.State      { return auth.Load(false, 0, nil, nil) }

func (busyMember) Renew(_ context.Context, id int64) (int64, error) {
	<-time.After(time.Second)
	return id, nil
}

type renewalStream struct {
	pb.Lease_LeaseKeepAliveServer
	ctx                     context.Context
	t                       *testing.T
	leases, asked, answered int64
}

func (s *renewalStream) Context() context.Context { return s.ctx }

func (s *renewalStream) Recv() (*pb.LeaseKeepAliveRequest, error) {
	if s.asked++; s.asked > s.leases {
		<-s.t.Context().Done()
	}
	return &pb.LeaseKeepAliveRequest{ID: s.asked}, s.t.Context().Err()
}

func (s *renewalStream) Send(r *pb.LeaseKeepAliveResponse) error {
	if s.answered++; r.GetID() != s.answered || r.GetTTL() != s.answered {
		s.t.Errorf("answer %d is %v", s.answered, r)
	}
	return nil
}

func TestRenewalsRunTogetherAndEndWithTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeoutCause(t.Context(), 3*time.Second, rpctypes.ErrGRPCNoLeader)
		defer cancel()
		service := &leaseService{api: &api{replica: busyMember{}, store: busyMember{}, limits: Limits{RequestTimeout: time.Minute}}, keeper: busyMember{}}
		stream := &renewalStream{ctx: ctx, t: t, leases: 500}
		if err := service.LeaseKeepAlive(stream); !errors.Is(err, rpctypes.ErrGRPCNoLeader) || stream.answered != stream.leases {
			t.Errorf("%d answers, then %v", stream.answered, err)
		}
	})
}
