package etcdapi

import (
	"context"
	"errors"
	"io"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/lease"
	"muster/kvserver/replica"
)

// maxRenewals is how many renewals of one stream run together.
const maxRenewals = 1024

// LeaseKeepAlive implements etcdserverpb.LeaseServer. A lease that does not
// exist is answered with TTL 0, and the stream goes on.
func (s *leaseService) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, done := s.redirector.Stream(stream.Context(), nil) // the client pauses before it opens another one
	defer done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	waiting := make(chan int64, maxRenewals)
	go func() { // Recv returns when the call does
		if err := receiveRenewals(ctx, stream, waiting); errors.Is(err, io.EOF) {
			close(waiting)
		} else {
			cancel(err)
		}
	}()
	for ctx.Err() == nil {
		select {
		case first, open := <-waiting:
			if !open {
				return nil
			}
			ids := []int64{first}
			for range len(waiting) {
				ids = append(ids, <-waiting)
			}
			if err := s.renewTogether(ctx, stream, ids); err != nil {
				cancel(err)
			}
		case <-ctx.Done():
		}
	}
	return wireError(context.Cause(ctx))
}

func receiveRenewals(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer, waiting chan<- int64) error {
	for {
		request, err := stream.Recv()
		if err != nil {
			return err
		}
		select {
		case waiting <- request.GetID():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// renewTogether lets the renewals share their wait for the quorum and the state machine. It answers
// in the order of the requests.
func (s *leaseService) renewTogether(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer, ids []int64) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.RequestTimeout)
	defer cancel()
	// The header is older than the renewal: a client must not see a lease
	// renewed at a revision at which it was revoked.
	header := s.headerNow()
	ttls, errs := make([]int64, len(ids)), make([]error, len(ids))
	var renewing sync.WaitGroup
	for i := 1; i < len(ids); i++ {
		renewing.Go(func() { ttls[i], errs[i] = s.renew(ctx, ids[i]) })
	}
	ttls[0], errs[0] = s.renew(ctx, ids[0])
	renewing.Wait()
	for i, err := range errs {
		if errors.Is(err, replica.ErrTimeout) && !s.hasLeader() {
			return rpctypes.ErrGRPCNoLeader
		}
		if err == nil {
			err = stream.Send(&pb.LeaseKeepAliveResponse{Header: header, ID: ids[i], TTL: ttls[i]})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *leaseService) renew(ctx context.Context, id int64) (int64, error) {
	catchUp := s.replica.Linearize
	if s.renewals != nil {
		catchUp = s.renewals.Confirm
	}
	if err := s.mayUseLeases(ctx, []int64{id}, catchUp, mayPut); err != nil {
		return 0, timedOut(ctx, err)
	}
	ttl, err := s.keeper.Renew(ctx, id)
	if errors.Is(err, lease.ErrNotFound) {
		return 0, nil
	}
	return ttl, timedOut(ctx, err)
}
