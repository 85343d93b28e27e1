// Package liveness checks that a cluster makes progress in time.
package liveness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/chaos/cluster"
)

const (
	// ServiceLimit is how long the members of a connected majority may fail to serve.
	ServiceLimit = 10 * time.Second
	stopLimit    = 5 * time.Second
)

// Checker runs the checks on one cluster. All limits are measured by its Clock.
type Checker struct {
	Cluster *cluster.Cluster
	Clock   *Clock
	// Violate reports a failed check, and Happened an event. They are called concurrently.
	Violate  func(check, format string, args ...any)
	Happened func(member, what string)
}

// Serve checks that each member answers a write and a linearizable read.
func (c *Checker) Serve(ctx context.Context, members []*cluster.Member, situation string) {
	limited, cancel := c.Clock.WithTimeout(ctx, ServiceLimit)
	defer cancel()
	var checks sync.WaitGroup
	for _, m := range members {
		checks.Go(func() {
			if err := c.writeAndRead(limited, m); err != nil && ctx.Err() == nil {
				c.Violate("not served", "%s reaches a majority, but does not serve %v after %s: %v", m.Name, ServiceLimit, situation, err)
			}
		})
	}
	checks.Wait()
}

func (c *Checker) writeAndRead(ctx context.Context, m *cluster.Member) error {
	kv, err := c.Cluster.KV(m)
	if err != nil {
		return err
	}
	return cluster.Until(ctx, func(ctx context.Context) error {
		key := fmt.Appendf(nil, "served-%x", rand.Uint64()) // a history knows no versions of earlier episodes
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: key}); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		if _, err := kv.Range(ctx, &pb.RangeRequest{Key: key}); err != nil {
			return fmt.Errorf("read: %w", err)
		}
		return nil
	})
}

// Stop checks that a member ends after SIGTERM, and kills it otherwise.
func (c *Checker) Stop(ctx context.Context, m *cluster.Member) {
	limited, cancel := c.Clock.WithTimeout(ctx, stopLimit)
	defer cancel()
	if !m.Stop(limited) && ctx.Err() == nil {
		c.Violate("slow stop", "%s was still running %v after SIGTERM", m.Name, stopLimit)
	}
}

// LeasesExpire checks that all leases expire. No client may renew them any more.
func (c *Checker) LeasesExpire(ctx context.Context) {
	const limit = LongTTL + ServiceLimit
	limited, cancel := c.Clock.WithTimeout(ctx, limit)
	defer cancel()
	var left []*pb.LeaseStatus
	err := cluster.Until(limited, func(ctx context.Context) error {
		client, err := c.Cluster.Leases(c.Cluster.Members()[0])
		if err != nil {
			return err
		}
		response, err := client.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if err == nil {
			left = response.GetLeases()
		}
		if len(left) > 0 {
			return fmt.Errorf("%d leases exist, for example %x", len(left), left[0].GetID())
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		c.Violate("lease not expired", "%v after the last renewal: %v", limit, err)
	}
}
