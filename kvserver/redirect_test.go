package kvserver_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver"
	"muster/kvserver/machine"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

func TestClientsLeaveAStalledMemberIfTheyCan(t *testing.T) {
	t.Parallel()
	servers, endpoints := inprocess.StartCluster(t, 3, func(_ int, c *kvserver.Config) { c.RedirectWhenSlow, c.ClientFront = true, "own" })
	ctx, cancel := context.WithTimeout(t.Context(), 2*wait.Patience)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(endpoint string) *clientv3.Client {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
		must(nil, err)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	i := slices.IndexFunc(servers, func(s *kvserver.Server) bool { return s.Replica().Status().Leader != s.Replica().Member() })
	sick, all, only := servers[i].Replica(), connect(endpoints[i]), connect(endpoints[i])
	moves, stays := all.Watch(ctx, "k"), only.Watch(ctx, "k")
	all.SetEndpoints(endpoints...)
	const writes = 10
	expect := func(watch clientv3.WatchChan) {
		t.Helper()
		for version := int64(0); version < writes; {
			response := <-watch
			must(nil, response.Err())
			must(nil, ctx.Err())
			for _, event := range response.Events {
				if version++; event.Kv.Version != version {
					t.Fatalf("event %d is %v", version, event)
				}
			}
		}
	}

	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	must(sick.Machine().Leases().Observe(func([]machine.LeaseChange) { <-resumed }))
	healthy := connect(endpoints[(i+1)%3])
	must(healthy.Grant(ctx, 600))
	wait.Eventually(t, "a slow member", sick.SlowAlone)
	for n := range writes {
		must(all.Put(ctx, "k", string(rune('a'+n))))
		must(only.Get(ctx, "k", clientv3.WithSerializable()))
	}
	expect(moves)

	resume()
	must(only.Put(ctx, "other", "v"))
	expect(stays)
	wait.Eventually(t, "the return of the client", func() bool {
		got, err := all.Get(ctx, "k")
		return !sick.Slow() && err == nil && got.Header.MemberId == sick.Member()
	})
}
