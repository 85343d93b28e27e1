package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// The load of a kube-apiserver: updates that compare the revision, lists in pages, watches of
// prefixes, leases, and compactions.
const (
	objects, updaters, listers, watchers, leases = 2000, 16, 2, 8, 4
	objectPrefix                                 = "/registry/pods/"
	smallestObject, largestObject                = 1 << 10, 20 << 10
	pageSize                                     = 500
	// The servers take turns after these times.
	fullTime, fullParts     = 6 * time.Second, 2
	steadyTime, steadyParts = 7 * time.Second, 3
	// steadyRate is how many updates a second both servers can take with time to spare. The latencies of
	// a faster server would otherwise be those of a higher load.
	steadyRate   = 200
	compactEvery = 5 * time.Second // kube-apiserver: 5 minutes
)

// mixed is what the load has seen.
type mixed struct {
	client *clientv3.Client
	value  []byte
	turns  <-chan time.Time // each allows one update; nil allows all

	mu             sync.Mutex
	updates, pages []float64 // ms
	events         atomic.Int64
	writes         atomic.Int64 // that were acknowledged; each made a revision
}

func objectKey(i int) string { return fmt.Sprintf("%snamespace-%d/pod-%06d", objectPrefix, i%20, i) }

// measureMixed puts the load of a kube-apiserver on a cluster, in turn with the other server.
func measureMixed(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	m := &mixed{client: client, value: bytes.Repeat([]byte("0123456789abcdef"), largestObject/16)}
	for i := range objects {
		if _, err := client.Put(ctx, objectKey(i), m.object()); err != nil {
			return err
		}
	}
	name := fmt.Sprintf("%d member(s), load of a kube-apiserver", len(c.members))
	add := func(quantity, unit string, better direction, value float64) {
		results.add(name+quantity, unit, better, c.kind.name, value)
	}
	took, _, err := m.measure(ctx, c, fullTime, fullParts, pass)
	if err != nil {
		return err
	}
	add(": updates", "/s", higherIsBetter, float64(len(m.updates))/took.Seconds())
	add(": watch events", "/s", higherIsBetter, float64(m.events.Load())/took.Seconds())

	turns := time.NewTicker(time.Second / steadyRate)
	defer turns.Stop()
	m.turns, m.updates, m.pages = turns.C, nil, nil
	_, cpu, err := m.measure(ctx, c, steadyTime, steadyParts, pass)
	if err != nil {
		return err
	}
	memory, err := c.memory()
	if err != nil {
		return err
	}
	name += fmt.Sprintf(", %d updates/s: ", steadyRate)
	add("update, p99", "ms", lowerIsBetter, quantile(m.updates, 99))
	add("page of a list, p99", "ms", lowerIsBetter, quantile(m.pages, 99))
	add("server CPU per update", "us", lowerIsBetter, float64(cpu.Microseconds())/float64(len(m.updates)))
	add("resident memory", "MiB", lowerIsBetter, memory/(1<<20))
	// Leases that expire, and requests at the end of a part, make further revisions.
	return c.checkRevision(ctx, 1+objects+m.writes.Load(), math.MaxInt64)
}

// quantile returns a percentile of values.
func quantile(values []float64, percent int) float64 {
	slices.Sort(values)
	return values[(len(values)*percent+99)/100-1]
}

func (m *mixed) object() string {
	return string(m.value[:smallestObject+rand.IntN(largestObject-smallestObject)])
}

// measure puts the load on the cluster, and returns how long that took and the processor time of the members.
func (m *mixed) measure(ctx context.Context, c *cluster, duration time.Duration, parts int, pass func() error) (took, cpu time.Duration, err error) {
	for range parts {
		used, err := c.inTurn(ctx, pass, func() error {
			begun := time.Now()
			defer func() { took += time.Since(begun) }()
			return m.run(ctx, duration)
		})
		if err != nil {
			return 0, 0, err
		}
		cpu += used
	}
	return took, cpu, nil
}

func (m *mixed) run(ctx context.Context, duration time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	working, ctx := errgroup.WithContext(ctx)
	do := func(count int, work func(context.Context) error) {
		for range count {
			working.Go(func() error { return repeat(ctx, work) })
		}
	}
	do(updaters, m.update)
	do(listers, m.list)
	do(watchers, m.watch)
	do(leases, m.lease)
	do(1, m.compact)
	return working.Wait()
}

// repeat does the work until it fails or ctx ends. A request that fails after the end is no error.
func repeat(ctx context.Context, work func(context.Context) error) error {
	for !ended(ctx) {
		if err := work(ctx); err != nil && !ended(ctx) {
			return err
		}
	}
	return nil
}

// ended also reads the clock. A server gets the deadline with each request, and on a busy machine its
// "request timed out" can arrive before the timer of ctx has fired.
func ended(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}

// update changes one object as a kube-apiserver does: it reads it, and writes it unless somebody else
// has done so.
func (m *mixed) update(ctx context.Context) error {
	if m.turns != nil {
		select {
		case <-m.turns:
		case <-ctx.Done():
			return nil
		}
	}
	begun, key := time.Now(), objectKey(rand.IntN(objects))
	got, err := m.client.Get(ctx, key)
	if err != nil {
		return err
	}
	answer, err := m.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", got.Kvs[0].ModRevision)).
		Then(clientv3.OpPut(key, m.object())).Else(clientv3.OpGet(key)).Commit()
	if err != nil {
		return err
	}
	if answer.Succeeded {
		m.writes.Add(1)
	}
	m.mu.Lock()
	m.updates = append(m.updates, milliseconds(begun))
	m.mu.Unlock()
	return nil
}

func milliseconds(since time.Time) float64 { return float64(time.Since(since).Microseconds()) / 1000 }

// list reads all objects in pages of one revision.
func (m *mixed) list(ctx context.Context) error {
	from, revision := objectPrefix, int64(0)
	for {
		begun := time.Now()
		page, err := m.client.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(objectPrefix)), clientv3.WithLimit(pageSize), clientv3.WithRev(revision))
		if err != nil {
			return err
		}
		m.mu.Lock()
		m.pages = append(m.pages, milliseconds(begun))
		m.mu.Unlock()
		if revision = page.Header.Revision; !page.More {
			break
		}
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
	select {
	case <-time.After(200 * time.Millisecond):
	case <-ctx.Done():
	}
	return nil
}

func (m *mixed) watch(ctx context.Context) error {
	for answer := range m.client.Watch(ctx, objectPrefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify()) {
		if err := answer.Err(); err != nil {
			return err
		}
		for _, event := range answer.Events {
			if event.Type == mvccpb.PUT {
				m.events.Add(1)
			}
		}
	}
	return nil
}

// lease writes an event of Kubernetes, which ends with its lease.
func (m *mixed) lease(ctx context.Context) error {
	granted, err := m.client.Grant(ctx, 60)
	if err != nil {
		return err
	}
	if _, err := m.client.Put(ctx, fmt.Sprintf("/registry/events/%x", granted.ID), m.object()[:smallestObject], clientv3.WithLease(granted.ID)); err != nil {
		return err
	}
	m.writes.Add(1)
	select {
	case <-time.After(50 * time.Millisecond):
	case <-ctx.Done():
	}
	return nil
}

// compact removes the history from before the last interval.
func (m *mixed) compact(ctx context.Context) error {
	now, err := m.client.Get(ctx, "none")
	if err != nil {
		return err
	}
	select {
	case <-time.After(compactEvery):
		_, err = m.client.Compact(ctx, now.Header.Revision)
	case <-ctx.Done():
	}
	return err
}
