package faults

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/wait"
)

// writers put new keys through one member, and fail the test for each error.
type writers struct {
	written atomic.Int64
	stop    func()
}

func (c *cluster) startWriters(m *member, prefix string) *writers {
	var stopped atomic.Bool
	var running sync.WaitGroup
	w := &writers{stop: func() { stopped.Store(true); running.Wait() }}
	c.t.Cleanup(w.stop)
	kv := pb.NewKVClient(c.dialOnce(m))
	for worker := range workersPerMember {
		running.Go(func() {
			for n := 0; !stopped.Load(); n++ {
				ctx, cancel := context.WithTimeout(context.Background(), wait.Patience)
				response, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "%s/%s/%d/%d", prefix, m.Name, worker, n), PrevKv: true})
				cancel()
				if err != nil || response.GetPrevKv() != nil {
					c.t.Errorf("a write through %s: %v, previous version %v", m.Name, err, response.GetPrevKv())
				}
				w.written.Add(1)
			}
		})
	}
	return w
}

func (c *cluster) awaitWrites(all map[*member]*writers) {
	c.t.Helper()
	for m, w := range all {
		before := w.written.Load()
		wait.Eventually(c.t, "writes through "+m.Name, func() bool { return w.written.Load() > before+2*workersPerMember })
	}
}

// With 20 rounds these are 100 handovers and 20 restarts.
func TestOrderlyChangeOfTheLeaderFailsNoWrite(t *testing.T) {
	const handoversPerRound = 5
	c := startCluster(t, time.Second)
	all, written := map[*member]*writers{}, int64(0)
	for _, m := range c.Members {
		all[m] = c.startWriters(m, "first")
	}
	stop := func(m *member) {
		all[m].stop()
		written += all[m].written.Load()
		delete(all, m)
	}
	for round := range *rounds {
		for n := range handoversPerRound {
			c.awaitWrites(all)
			c.handOver(n)
		}
		leader := c.leader(nil)
		stop(leader)
		c.Signal(leader, syscall.SIGTERM)
		<-leader.Exited
		c.awaitWrites(all)
		c.Start(leader)
		c.awaitRead(leader)
		all[leader] = c.startWriters(leader, fmt.Sprint(round))
	}
	for _, m := range c.Members {
		stop(m)
	}
	// Each write has a revision of its own, after that of the empty store.
	last, err := pb.NewKVClient(c.dialOnce(c.Members[0])).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
	if applied := last.GetHeader().GetRevision() - 1; err != nil || applied != written {
		t.Errorf("%d writes were sent and %d applied: %v", written, applied, err)
	}
	t.Logf("%d handovers, %d restarts, %d writes", *rounds*handoversPerRound, *rounds, written)
}

// handOver moves leadership to the nth of the other members.
func (c *cluster) handOver(n int) {
	c.t.Helper()
	wait.NoError(c.t, "a handover", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), wait.Patience)
		defer cancel()
		leader := c.dialOnce(c.leader(nil))
		list, err := pb.NewClusterClient(leader).MemberList(ctx, &pb.MemberListRequest{})
		if err != nil {
			return err
		}
		var others []uint64
		for _, m := range list.GetMembers() {
			if m.GetID() != list.GetHeader().GetMemberId() {
				others = append(others, m.GetID())
			}
		}
		_, err = pb.NewMaintenanceClient(leader).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: others[n%len(others)]})
		return err
	})
}
