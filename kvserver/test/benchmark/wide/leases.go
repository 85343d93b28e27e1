package wide

import (
	"cmp"
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

var (
	grantLease  = method{pb.Lease_LeaseGrant_FullMethodName, "lease/grant"}
	revokeLease = method{pb.Lease_LeaseRevoke_FullMethodName, "lease/revoke"}
	timeToLive  = method{pb.Lease_LeaseTimeToLive_FullMethodName, "lease/timetolive"}
	listLeases  = method{pb.Lease_LeaseLeases_FullMethodName, "lease/leases"}
)

const hour = 3600

func (s *Suite) leases() {
	for _, n := range []int{10, 10_000} {
		title := fmt.Sprintf("%d leases: ", n)
		grant := func() error { return each(n, s.grantWithKey) }
		revoke := func() error {
			return each(n, func(i int) error { return s.viaGRPC(revokeLease, &pb.LeaseRevokeRequest{ID: int64(i + 1)}, nil) })
		}
		s.do(grant)
		s.single(title+"list", listLeases, &pb.LeaseLeasesRequest{})
		s.single(title+"time to live", timeToLive, &pb.LeaseTimeToLiveRequest{ID: 1})
		s.single(title+"time to live with keys", timeToLive, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})
		s.measure(title+"renew all at once", func() error { return s.renew(n) })
		s.both(title+"grant and revoke another", func(via call) error {
			id := int64(n + 1)
			return cmp.Or(via(grantLease, &pb.LeaseGrantRequest{ID: id, TTL: hour}, nil), via(revokeLease, &pb.LeaseRevokeRequest{ID: id}, nil))
		})
		s.do(revoke)
		s.measureAfter(title+"revoke all", grant, revoke)
		list := func() error { return s.viaGRPC(listLeases, &pb.LeaseLeasesRequest{}, nil) }
		s.measureFirst(fmt.Sprintf("%d leases", n), "lists after all were revoked", list)
		s.single(title+"list after all were revoked", listLeases, &pb.LeaseLeasesRequest{})
	}
}

func (s *Suite) grantWithKey(i int) error {
	id := int64(i + 1)
	return cmp.Or(s.viaGRPC(grantLease, &pb.LeaseGrantRequest{ID: id, TTL: hour}, nil),
		s.viaGRPC(putKey, &pb.PutRequest{Key: fmt.Append(nil, "leased/", id), Lease: id}, nil))
}

func (s *Suite) renew(n int) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	stream, err := pb.NewLeaseClient(s.Client.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	go func() {
		for i := range n {
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(i + 1)}) // Recv has the error
		}
	}()
	for range n {
		if renewed, err := stream.Recv(); err != nil || renewed.TTL != hour {
			return cmp.Or(err, fmt.Errorf("the lease %d has the TTL %d", renewed.GetID(), renewed.GetTTL()))
		}
	}
	return nil
}
