package load

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/history"
)

const (
	leaseTTL      = 2 * time.Second
	renewInterval = 300 * time.Millisecond
	// renewals is how often a lease is renewed before it is left to expire.
	renewals = 8
	// newLease is how often a lease begins; several live at a time.
	newLease = 400 * time.Millisecond
)

// lease grants leases, keeps them alive for a while and leaves them.
func (l *Load) lease() {
	for n := 1; l.ctx.Err() == nil; n++ {
		l.working.Go(func() { l.hold(n) })
		pause(l.ctx, newLease)
	}
}

func (l *Load) hold(n int) {
	conns := &connections{cluster: l.cluster, open: map[string]*grpc.ClientConn{}}
	defer conns.close()
	lease := &history.Lease{ID: int64(n)<<32 | l.history.First, TTL: leaseTTL}
	at := n
	try := func(do func(ctx context.Context, conn *grpc.ClientConn, member string) error) error {
		members := l.cluster.Members()
		m := members[at%len(members)]
		conn, err := conns.to(m)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
		defer cancel()
		if err = do(ctx, conn, m.Name); err != nil {
			at++
		}
		return err
	}
	sent := l.history.Now()
	if try(func(ctx context.Context, conn *grpc.ClientConn, _ string) error {
		_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease.ID, TTL: int64(leaseTTL / time.Second)})
		return err
	}) != nil {
		return
	}
	lease.Renewed = sent
	l.history.Lease(lease)
	o := &history.Operation{Kind: history.Put, Key: fmt.Sprintf("%slease%d/0", l.history.Prefix, n), Value: fmt.Sprintf("lease-%d", n), LeaseID: lease.ID, Client: clients}
	err := try(func(ctx context.Context, conn *grpc.ClientConn, member string) error {
		o.Member, o.Call = member, l.history.Now()
		err := request(ctx, pb.NewKVClient(conn), o)
		o.Return, o.Answered = l.history.Now(), err == nil
		return err
	})
	l.history.Add(o)
	if err != nil {
		return
	}
	lease.Key = o.Key
	for range renewals {
		pause(l.ctx, renewInterval)
		if l.ctx.Err() != nil || !l.renew(lease, try) {
			return
		}
	}
	if n%3 != 0 {
		return // it expires
	}
	lease.Revoking = l.history.Now()
	if try(func(ctx context.Context, conn *grpc.ClientConn, _ string) error {
		_, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.ID})
		return err
	}) == nil {
		l.mourn(lease, try)
	}
}

type tryFunc func(func(context.Context, *grpc.ClientConn, string) error) error

// renew returns false when the lease has ended.
func (l *Load) renew(lease *history.Lease, try tryFunc) bool {
	sent := l.history.Now()
	left, err := keepAlive(lease.ID, try)
	switch {
	case err != nil:
		return true // not known
	case left == 0:
		l.mourn(lease, try)
		return false
	}
	lease.Renewed = sent
	return true
}

// mourn makes sure that a lease which has ended does not come back.
func (l *Load) mourn(lease *history.Lease, try tryFunc) {
	for range 3 {
		sent := l.history.Now()
		if left, err := keepAlive(lease.ID, try); err == nil && left > 0 {
			lease.Revived = sent
		}
	}
}

// keepAlive renews a lease once and returns what is left of it, 0 when it has
// ended.
func keepAlive(id int64, try tryFunc) (left int64, err error) {
	return left, try(func(ctx context.Context, conn *grpc.ClientConn, _ string) error {
		left, err = cluster.Renew(ctx, pb.NewLeaseClient(conn), id)
		return err
	})
}
