package kubeload

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// Result is what the clients have seen in one phase.
type Result struct {
	// Took lasts until the last watch event has arrived.
	Took time.Duration
	// Requests are latencies, and Events the times from a request to its watch events, in ms.
	Requests, Events []float64
	// LeaseEvents are the Events of Leases.
	LeaseEvents []float64
	// Puts and Gets are the Requests by kind, and EventsAt the Events by client.
	Puts, Gets []float64
	EventsAt   [][]float64
}

// samples collects times in ms.
type samples struct {
	mu  sync.Mutex
	all []float64
}

func (s *samples) add(since time.Time) {
	took := time.Since(since)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, took.Seconds()*1000)
}

func (s *samples) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// Steady sends requests at a fixed rate. A latency counts from when the request was due, so that
// a pause of the server shows in all requests that it delays.
func (l *Load) Steady(ctx context.Context, perSecond int, length time.Duration) (Result, error) {
	return l.paced(ctx, length, func() time.Duration { return time.Second / time.Duration(perSecond) })
}

// Random is Steady with requests that arrive independently of each other, as those of kubelets do.
func (l *Load) Random(ctx context.Context, perSecond int, length time.Duration) (Result, error) {
	return l.paced(ctx, length, func() time.Duration {
		return time.Duration(rand.ExpFloat64() * float64(time.Second) / float64(perSecond))
	})
}

func (l *Load) paced(ctx context.Context, length time.Duration, gap func() time.Duration) (Result, error) {
	return l.phase(ctx, func(ctx context.Context, requests *errgroup.Group, request timedRequest) {
		for due, end := time.Now(), time.Now().Add(length); due.Before(end) && ctx.Err() == nil; due = due.Add(gap()) {
			<-time.After(time.Until(due))
			requests.Go(func() error { return request(due) })
		}
	})
}

// timedRequest sends a request whose latency counts from a time.
type timedRequest func(since time.Time) error

// Saturate compacts the history, and meanwhile sends as many requests as the cluster takes.
func (l *Load) Saturate(ctx context.Context, length time.Duration) (Result, error) {
	return l.phase(ctx, func(ctx context.Context, requests *errgroup.Group, request timedRequest) {
		end, revision := time.Now().Add(length), l.writes.Load()
		requests.Go(func() error { _, err := l.client().Compact(ctx, revision); return err })
		for range concurrency {
			requests.Go(func() (err error) {
				for began := time.Now(); err == nil && began.Before(end); began = time.Now() {
					err = request(began)
				}
				return err
			})
		}
	})
}

// Compact compacts the history up to the last acknowledged write. Call it between two phases.
func (l *Load) Compact(ctx context.Context) error {
	_, err := l.client().Compact(ctx, l.writes.Load())
	return err
}

// eventPatience is how long the last watch events may take.
const eventPatience = time.Minute

func (l *Load) phase(ctx context.Context, send func(context.Context, *errgroup.Group, timedRequest)) (Result, error) {
	var puts, gets, delays, leases samples
	byClient := make([]samples, len(l.clients))
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i, client := range l.clients {
		for _, r := range l.resources {
			changes := client.Watch(ctx, r.prefix(), clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify(), clientv3.WithRev(l.writes.Load()+2))
			into := &delays
			if r.name == "leases" {
				into = &leases
			}
			watching.Go(func() { receive(changes, &byClient[i], into) })
		}
	}
	began, before := time.Now(), l.updates.Load()
	requests, sending := errgroup.WithContext(ctx)
	send(sending, requests, func(since time.Time) error {
		read, err := l.request(sending)
		if read {
			gets.add(since)
		} else {
			puts.add(since)
		}
		return err
	})
	if err := requests.Wait(); err != nil {
		return Result{}, err
	}
	want := int(l.updates.Load()-before) * len(l.clients)
	for end := time.Now().Add(eventPatience); delays.count()+leases.count() != want; <-time.After(time.Millisecond) {
		if time.Now().After(end) || ctx.Err() != nil {
			return Result{}, fmt.Errorf("%d of %d watch events have arrived with their previous value", delays.count()+leases.count(), want)
		}
	}
	result := Result{
		Took: time.Since(began), Requests: slices.Concat(puts.all, gets.all), Puts: puts.all, Gets: gets.all,
		Events: append(delays.all, leases.all...), LeaseEvents: leases.all,
	}
	for i := range byClient {
		result.EventsAt = append(result.EventsAt, byClient[i].all)
	}
	return result, nil
}

// stamp writes the time of a request into its value.
func stamp(value []byte, at time.Time) { binary.BigEndian.PutUint64(value, uint64(at.UnixNano())) }

func receive(changes clientv3.WatchChan, ofClient, ofKind *samples) {
	for batch := range changes {
		for _, event := range batch.Events {
			if event.PrevKv != nil {
				sent := time.Unix(0, int64(binary.BigEndian.Uint64(event.Kv.Value)))
				ofClient.add(sent)
				ofKind.add(sent)
			}
		}
	}
}
