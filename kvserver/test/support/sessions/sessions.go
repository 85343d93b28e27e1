// Package sessions holds leases with etcd's client, as the owners of locks and leaderships do.
package sessions

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/test/support/wait"
)

const (
	clients   = 20
	perClient = 10
	ttl       = 10 // seconds
	// spread distributes the sessions over a third of the TTL, after which a client renews.
	spread = ttl * time.Second / 3 / (clients * perClient)
)

// Sessions are 200 leases with a TTL of 10 s, which are renewed until the test ends.
type Sessions struct {
	renewals []<-chan *clientv3.LeaseKeepAliveResponse
}

// Start grants the leases.
func Start(t testing.TB, config clientv3.Config) *Sessions {
	t.Helper()
	config.Logger, config.DialTimeout = zap.NewNop(), wait.Patience
	var all []*clientv3.Client
	for range clients {
		client, err := clientv3.New(config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		all = append(all, client)
		<-time.After(spread) // each client sends its renewals in bursts
	}
	s := &Sessions{}
	for _, client := range slices.Repeat(all, perClient) {
		wait.NoError(t, "a session", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
			defer cancel()
			lease, err := client.Grant(ctx, ttl)
			if err != nil {
				return err
			}
			renewals, err := client.KeepAlive(t.Context(), lease.ID)
			s.renewals = append(s.renewals, renewals)
			return err
		})
		<-time.After(spread)
	}
	return s
}

// Check waits for the next renewal of each lease. It returns an error if leases have expired, or
// their clients have given them up after a TTL without an answer.
func (s *Sessions) Check() error {
	for _, renewals := range s.renewals {
		for len(renewals) > 0 {
			<-renewals
		}
	}
	lost := 0
	for _, renewals := range s.renewals {
		if _, alive := <-renewals; !alive {
			lost++
		}
	}
	if lost > 0 {
		return fmt.Errorf("%d of %d sessions are lost", lost, len(s.renewals))
	}
	return nil
}
