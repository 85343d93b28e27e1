package kvserver_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
	"muster/kvserver/test/support/wait"
)

func TestLeaderInALongApplyRenewsNoRevokedLease(t *testing.T) {
	w := newWard(t, func(c *kvserver.Config) { c.RedirectWhenSlow = false })
	leader := w.servers[slices.IndexFunc(w.servers, func(s *kvserver.Server) bool { return s.Replica().Status().Leader == s.Replica().Member() })]
	kept, err := w.only.Grant(w.ctx, 600)
	w.must(nil, err)
	revoked, err := w.only.Grant(w.ctx, 600)
	w.must(nil, err)
	w.must(w.only.Put(w.ctx, "k", "v", clientv3.WithLease(revoked.ID)))
	w.must(nil, leader.Replica().Linearize(w.ctx))

	resumed, stalled := make(chan struct{}), make(chan struct{})
	resume, block := sync.OnceFunc(func() { close(resumed) }), sync.OnceFunc(func() { close(stalled); <-resumed })
	defer resume()
	leader.Replica().Machine().History().ObserveLazily(func(int64, []*mvccpb.Event) { block() })
	w.must(w.only.Revoke(w.ctx, revoked.ID))
	wait.Closed(t, "the long apply", stalled)

	w.must(w.only.KeepAliveOnce(w.ctx, kept.ID))
	soon, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	if _, err := w.only.KeepAliveOnce(soon, revoked.ID); err == nil {
		t.Error("the lease is renewed after its revocation")
	}
	resume()
	if _, err := w.only.KeepAliveOnce(w.ctx, revoked.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.Errorf("after the apply a renewal ends with %v", err)
	}
	wait.Eventually(t, "the end of the revocation", func() bool { return !leader.Replica().Revoking(int64(revoked.ID)) })
}
