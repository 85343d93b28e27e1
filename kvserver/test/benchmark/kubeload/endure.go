package kubeload

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// requestTimeout is longer than that of the servers.
const requestTimeout = 10 * time.Second

// Endured is what the clients have seen of a fault.
type Endured struct {
	// Requests, Events and Failed cover the requests that were due after the time to settle. An event
	// that has not arrived counts with its age at the end. Times are in ms.
	Requests, Events []float64
	Failed           int
	// Pause is the longest time without an acknowledged update.
	Pause time.Duration
}

// Endure is Steady with a fault, which begins when the watches are open. It goes on after failed requests.
func (l *Load) Endure(ctx context.Context, perSecond int, settle, length time.Duration, fault func() error) (result Endured, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	arrived := l.watchArrivals(ctx)
	if err := fault(); err != nil {
		return result, err
	}
	var mu sync.Mutex
	var updates []time.Time
	last := time.Now()
	from, end := last.Add(settle), last.Add(settle+length)
	l.onUpdate = func(sent time.Time) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); now.Before(end) {
			result.Pause, last = max(result.Pause, now.Sub(last)), now
		}
		if sent.After(from) {
			updates = append(updates, sent)
		}
	}
	defer func() { l.onUpdate = nil }()
	result.Requests, result.Failed = l.sendDespiteErrors(ctx, perSecond, from, end)
	result.Pause = max(result.Pause, end.Sub(last))
	<-time.After(time.Second) // for the last events
	for _, sent := range updates {
		at, _ := arrived.LoadOrStore(uint64(sent.UnixNano()), time.Now())
		result.Events = append(result.Events, at.(time.Time).Sub(sent).Seconds()*1000)
	}
	return result, ctx.Err()
}

// watchArrivals returns when the event with each stamp has arrived. Each resource has its own
// stream, as in kube-apiserver, so that all members have one.
func (l *Load) watchArrivals(ctx context.Context) *sync.Map {
	var arrived sync.Map
	for _, r := range l.resources {
		changes := clientv3.NewWatcher(l.client()).Watch(ctx, r.prefix(), clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
		go func() {
			for batch := range changes {
				for _, event := range batch.Events {
					arrived.Store(binary.BigEndian.Uint64(event.Kv.Value), time.Now())
				}
			}
		}()
	}
	return &arrived
}

func (l *Load) sendDespiteErrors(ctx context.Context, perSecond int, from, end time.Time) (_ []float64, failures int) {
	var latencies samples
	var failed atomic.Int64
	var requests sync.WaitGroup
	for due := time.Now(); due.Before(end) && ctx.Err() == nil; due = due.Add(time.Second / time.Duration(perSecond)) {
		<-time.After(time.Until(due))
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			_, err := l.request(ctx)
			if due.Before(from) {
				return
			}
			// A conflict is the right answer after an earlier update with an unknown result.
			if latencies.add(due); err != nil && !errors.Is(err, errConflict) {
				failed.Add(1)
			}
		})
	}
	requests.Wait()
	return latencies.all, int(failed.Load())
}
