package liveness

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/test/chaos/cluster"
)

const (
	// A member may leave 64 MiB unused.
	writtenMiB, leftMiB = 110, 80
	spaceLimit          = time.Minute
)

// SpaceReturns checks that the stores shrink after large values were deleted and compacted, also that
// of a member that was restarted in between. No other client may run.
func (c *Checker) SpaceReturns(ctx context.Context) {
	if err := c.wasteSpace(ctx); err != nil {
		if ctx.Err() == nil {
			c.Violate("not served", "write, delete and compact large values: %v", err)
		}
		return
	}
	limited, cancel := c.Clock.WithTimeout(ctx, spaceLimit)
	defer cancel()
	for _, m := range c.Cluster.Members() {
		err := cluster.Until(limited, func(context.Context) error {
			size, err := m.StoreBytes()
			if err == nil && size > leftMiB<<20 {
				return fmt.Errorf("its store has %d MiB", size>>20)
			}
			return err
		})
		if err == nil {
			c.Happened(m.Name, "freed its disk space")
		} else if ctx.Err() == nil {
			c.Violate("space not freed", "%s, %v after a compaction: %v", m.Name, spaceLimit, err)
		}
	}
}

func (c *Checker) wasteSpace(ctx context.Context) error {
	ctx, cancel := c.Clock.WithTimeout(ctx, 2*spaceLimit)
	defer cancel()
	m := c.Cluster.Members()[0]
	kv, err := c.Cluster.KV(m)
	value := make([]byte, 1<<20)
	_, _ = rand.Read(value) // never fails
	for i := 0; i < writtenMiB && err == nil; i++ {
		err = cluster.Until(ctx, func(ctx context.Context) error {
			_, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "space/%d", i), Value: value})
			return err
		})
	}
	if err != nil {
		return err
	}
	c.Stop(ctx, m)
	m.Start()
	return cluster.Until(ctx, func(ctx context.Context) error {
		deleted, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("space/"), RangeEnd: []byte("space0")})
		if err == nil {
			_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: deleted.GetHeader().GetRevision()})
		}
		if errors.Is(err, rpctypes.ErrGRPCCompacted) { // by an earlier attempt
			return nil
		}
		return err
	})
}
