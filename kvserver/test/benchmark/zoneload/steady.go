package zoneload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"muster/kvserver/test/benchmark/hrtimer"
)

// getShare is in percent. The other requests are updates.
const getShare = 30

// Latencies are those of the client of one member, in ms from when a request was due.
type Latencies struct {
	Updates, Gets []float64
	// Events are those of its own updates.
	Events []float64
}

// request is planned in advance, so that the watchers know how many events they must get.
type request struct {
	member int
	get    bool
	took   float64
}

// Steady sends requests at a fixed rate to random members, whether or not the earlier ones have ended. Each client
// watches all objects.
func (l *Load) Steady(ctx context.Context, perSecond int, length time.Duration) ([]Latencies, error) {
	requests, updates := make([]request, int(length.Seconds()*float64(perSecond))), 0
	for i := range requests {
		requests[i] = request{member: rand.N(len(l.apiservers)), get: rand.N(100) < getShare}
		if !requests[i].get {
			updates++
		}
	}
	ctx, cancel := context.WithTimeout(ctx, length+time.Minute)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	seen := make([]Latencies, len(l.apiservers))
	var established sync.WaitGroup
	for i, a := range l.apiservers {
		established.Add(1)
		group.Go(func() (err error) {
			// From the present revision, because a watch from an older one begins in etcd's slow loop for unsynced watchers.
			_, err = a.client.Get(ctx, prefix) // the member has applied all earlier updates
			changes := a.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
			<-changes
			established.Done()
			if err == nil {
				seen[i].Events, err = a.receive(changes, updates)
			}
			return err
		})
	}
	established.Wait()
	group.Go(func() error {
		return pace(ctx, len(requests), time.Second/time.Duration(perSecond), func(ctx context.Context, i int, due time.Time) error {
			return l.send(ctx, &requests[i], due)
		})
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for _, r := range requests {
		if at := &seen[r.member]; r.get {
			at.Gets = append(at.Gets, r.took)
		} else {
			at.Updates = append(at.Updates, r.took)
		}
	}
	return seen, nil
}

func (l *Load) send(ctx context.Context, r *request, due time.Time) error {
	defer func() { r.took = milliseconds(due) }()
	if r.get {
		return l.get(ctx, r.member)
	}
	return l.update(ctx, r.member, due)
}

// receive awaits a number of events, and returns the latencies of those that this client has caused.
func (a *apiserver) receive(changes clientv3.WatchChan, events int) (own []float64, err error) {
	for events > 0 {
		batch, open := <-changes
		if !open || batch.Err() != nil {
			return nil, errors.Join(fmt.Errorf("a watch has ended with %d events missing", events), batch.Err())
		}
		events -= len(batch.Events)
		for _, event := range batch.Events {
			if strings.HasPrefix(string(event.Kv.Key), a.prefix) {
				own = append(own, milliseconds(dueOf(event.Kv.Value)))
			}
		}
	}
	return own, nil
}

// pace begins calls at equal gaps, and returns when all have ended.
func pace(ctx context.Context, calls int, gap time.Duration, call func(ctx context.Context, i int, due time.Time) error) error {
	timer, err := hrtimer.New()
	if err != nil {
		return err
	}
	defer timer.Close()
	group, calling := errgroup.WithContext(ctx)
	begun := time.Now()
	for i := 0; i < calls && err == nil && calling.Err() == nil; i++ {
		due := begun.Add(time.Duration(i) * gap)
		err = timer.Until(due)
		group.Go(func() error { return call(calling, i, due) })
	}
	return errors.Join(err, group.Wait(), ctx.Err())
}
