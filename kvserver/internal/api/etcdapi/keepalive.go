package etcdapi

import (
	"context"
	"errors"
	"io"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/lease"
	"muster/kvserver/internal/replica"
)

// maxRenewals is how many renewals of one stream run together.
const maxRenewals = 1024

// LeaseKeepAlive implements etcdserverpb.LeaseServer. A lease that does not
// exist is answered with TTL 0, and the stream goes on.
func (s *leaseService) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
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

// renewTogether answers in the order of the requests. A renewal may be repeated, so it begins again
// whenever the route changes or fails.
func (s *leaseService) renewTogether(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer, ids []int64) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.RequestTimeout)
	defer cancel()
	for {
		route := s.relay.Route()
		responses, err := s.renewOn(ctx, route, ids)
		for _, response := range responses {
			if err := stream.Send(response); err != nil {
				return err
			}
		}
		ids = ids[len(responses):]
		if again := route.Replaced() || errors.Is(err, relay.ErrNotSent) || errors.Is(err, relay.ErrUnknown); err != nil && again && route.Pause(ctx) == nil {
			continue
		}
		if err = timedOut(ctx, err); errors.Is(err, replica.ErrTimeout) && !s.hasLeader() {
			return rpctypes.ErrGRPCNoLeader
		}
		return err
	}
}

// renewOn returns the responses up to the first error. The renewals share their wait for the quorum
// and the state machine.
func (s *leaseService) renewOn(ctx context.Context, route *relay.Route, ids []int64) (responses []*pb.LeaseKeepAliveResponse, _ error) {
	ctx, cancel := route.While(ctx)
	defer cancel()
	if relays(ctx, route) {
		from := s.describe(ctx)
		from.NeedsLeader = false // an open stream outlasts an election
		return route.Renew(ctx, from, ids)
	}
	// The header is older than the renewal: a client must not see a lease
	// renewed at a revision at which it was revoked.
	header := s.headerFor(ctx)
	ttls, errs := make([]int64, len(ids)), make([]error, len(ids))
	var renewing sync.WaitGroup
	for i := 1; i < len(ids); i++ {
		renewing.Go(func() { ttls[i], errs[i] = s.renew(ctx, ids[i]) })
	}
	ttls[0], errs[0] = s.renew(ctx, ids[0])
	renewing.Wait()
	for i, err := range errs {
		if err != nil {
			return responses, err
		}
		responses = append(responses, &pb.LeaseKeepAliveResponse{Header: header, ID: ids[i], TTL: ttls[i]})
	}
	return responses, nil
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
