package overload

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/processes"
)

// The writes go through each member in turn, so the leader must also notice those that it does not serve.
func TestOldVersionsDoNotFillTheQuota(t *testing.T) {
	const quota, valueBytes = 16 << 20, 32 << 10
	const nearQuota = quota / valueBytes * 3 / 4
	for name, c := range map[string]struct {
		writes int
		// first is what a client has done before.
		first     func(*clientv3.Client) error
		compacted bool
	}{
		"far from the quota": {writes: nearQuota - 20},
		"twice the quota":    {writes: 2 * quota / valueBytes, compacted: true},
		"beside a client that compacts": {writes: nearQuota + 60, first: func(client *clientv3.Client) error {
			_, err := client.Compact(t.Context(), 1)
			return err
		}},
		"beside a client that is too late": {writes: nearQuota + 60, first: func(client *clientv3.Client) error {
			if _, err := client.Compact(t.Context(), -1); !errors.Is(err, rpctypes.ErrCompacted) {
				return fmt.Errorf("the compaction was not refused as too late: %w", err)
			}
			return nil
		}},
		"live keys take the space": {writes: 20, first: func(client *clientv3.Client) (err error) {
			for i := 0; i < nearQuota && err == nil; i++ {
				_, err = client.Put(t.Context(), fmt.Sprint("live", i), strings.Repeat("x", valueBytes))
			}
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			cluster := processes.StartCluster(t, processes.Musterd(t), 3, fmt.Sprint("--quota-backend-bytes=", quota),
				"--limit-growth", "--compact-near-quota")
			clients := clientOfEach(t, cluster)
			if c.first != nil {
				if err := c.first(clients[0]); err != nil {
					t.Fatal(err)
				}
			}
			events := clients[1].Watch(ctx, "leader", clientv3.WithRev(2))
			for i := range c.writes {
				put, err := clients[i*3/c.writes].Put(ctx, "leader", strings.Repeat("x", valueBytes))
				if err != nil {
					t.Fatalf("write %d: %v", i, err)
				}
				if got := <-events; len(got.Events) != 1 || got.Events[0].Kv.ModRevision != put.Header.Revision {
					t.Fatalf("after write %d the watcher gets %d events: %v", i, len(got.Events), got.Err())
				}
			}
			if _, err := clients[2].Get(ctx, "leader", clientv3.WithRev(2)); (err != nil) != c.compacted {
				t.Errorf("the first version: %v", err)
			}
		})
	}
}

func clientOfEach(t *testing.T, cluster *processes.Cluster) (clients []*clientv3.Client) {
	t.Helper()
	for _, m := range cluster.Members {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return clients
}
