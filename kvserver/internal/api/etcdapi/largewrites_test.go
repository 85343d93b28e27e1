package etcdapi

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/replica"
)

// stalledLog counts proposals and commits none.
type stalledLog struct {
	Replica
	proposed atomic.Int64
}

func (l *stalledLog) Propose(ctx context.Context, _ *pb.InternalRaftRequest) (replica.Outcome, error) {
	l.proposed.Add(1)
	<-ctx.Done()
	return replica.Outcome{}, replica.ErrTimeout
}

func TestSmallWritesPassLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &stalledLog{}
		a := &api{replica: log, largeWrites: newLargeWrites(), limits: Limits{MaxRequestBytes: 8 << 20, RequestTimeout: time.Second}}
		write := func(count, size int, proposed int64) {
			t.Helper()
			log.proposed.Store(0)
			for range count {
				go func() { // a login, because it needs no store
					request := &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{Name: string(make([]byte, size))}}
					if _, err := a.propose(t.Context(), request); !errors.Is(err, replica.ErrTimeout) {
						t.Error(err)
					}
				}()
			}
			if synctest.Wait(); log.proposed.Load() != proposed {
				t.Errorf("%d of %d writes of %d bytes are proposed, want %d", log.proposed.Load(), count, size, proposed)
			}
		}
		write(20, 1e6, 3)
		write(20, 1e3, 20)
		<-time.After(time.Minute)
		write(2, 2*largeWritesInLog, 1)
		<-time.After(time.Minute)
		if !a.largeWrites.inLog.TryAcquire(largeWritesInLog) {
			t.Error("a write is still counted")
		}
	})
}
