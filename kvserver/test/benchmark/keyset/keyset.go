// Package keyset writes more data than fits into memory, and still knows the value that each key must have.
package keyset

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"muster/kvserver/test/benchmark/kubeload"
)

const (
	prefix = "/registry/pods/"
	// A value is a part of one text, which is far larger than the window of any compression.
	textBytes = 64 << 20
	// A transaction of WriteAll has at most so many keys and bytes.
	txnKeys, txnBytes = 100, 500_000
	writers           = 8
	openPuts          = 256
	// page is that of a kube-apiserver that starts.
	page = 10_000
	// patience is how long a failed write is repeated.
	patience = 2 * time.Minute
	scatter  = 0x9e3779b97f4a7c15
)

// Set is a number of keys with scattered names and values of one size. Its methods run one at a time.
type Set struct {
	// Repeated counts the requests that have failed, and were sent again.
	Repeated atomic.Int64

	text       string
	valueBytes int
	writes     []uint32 // by key
}

// New writes nothing yet.
func New(keys, valueBytes int) *Set {
	return &Set{text: string(kubeload.AppendValue(nil, textBytes+valueBytes)), valueBytes: valueBytes, writes: make([]uint32, keys)}
}

func name(i int) string { return fmt.Sprintf("%s%016x-%d", prefix, uint64(i)*scatter, i) }

func (s *Set) value(i int) string {
	at := rand.NewPCG(uint64(i), uint64(s.writes[i])).Uint64() % textBytes
	return s.text[at:][:s.valueBytes]
}

func (s *Set) next(i int) clientv3.Op {
	s.writes[i]++
	return clientv3.OpPut(name(i), s.value(i))
}

// send returns nil only for an acknowledged write.
func (s *Set) send(ctx context.Context, kv clientv3.KV, puts ...clientv3.Op) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		_, err := kv.Txn(ctx).Then(puts...).Commit()
		if err == nil {
			return nil
		}
		s.Repeated.Add(1)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return err
		}
	}
}

// WriteAll gives new values to the keys with these numbers, as fast as the cluster takes them.
func (s *Set) WriteAll(ctx context.Context, kv clientv3.KV, begin, end, step int) error {
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(writers)
	for i := begin; i < end && ctx.Err() == nil; {
		var puts []clientv3.Op
		for ; i < end && len(puts) < txnKeys && len(puts)*s.valueBytes < txnBytes; i += step {
			puts = append(puts, s.next(i))
		}
		writing.Go(func() error { return s.send(ctx, kv, puts...) })
	}
	return writing.Wait()
}

// Rewrite gives new values to random keys at a fixed rate, until enough ends. It returns the latencies in ms.
// A cluster that is too slow for the rate gets fewer writes.
func (s *Set) Rewrite(ctx context.Context, kv clientv3.KV, perSecond int, enough <-chan struct{}) (latencies []float64, _ error) {
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(openPuts)
	var open sync.Map // two puts of one key could arrive in either order
	var mu sync.Mutex
	for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Second / time.Duration(perSecond)) {
		select {
		case <-enough:
			err := writing.Wait()
			return latencies, err
		case <-time.After(time.Until(due)):
		}
		i := rand.N(len(s.writes))
		if _, busy := open.LoadOrStore(i, true); busy {
			continue
		}
		put := s.next(i)
		writing.Go(func() error {
			defer open.Delete(i)
			err := s.send(ctx, kv, put)
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, time.Since(due).Seconds()*1000)
			return err
		})
	}
	_ = writing.Wait() // its error is the cause
	return nil, context.Cause(ctx)
}

// Check lists all keys in pages, and fails unless each has its last acknowledged value.
func (s *Set) Check(ctx context.Context, kv clientv3.KV) error {
	listed, end := 0, clientv3.GetPrefixRangeEnd(prefix)
	for from, more := prefix, true; more; {
		answer, err := kv.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(page))
		if err != nil {
			return err
		}
		for _, found := range answer.Kvs {
			if !s.has(found) {
				return fmt.Errorf("%s does not have its last acknowledged value", found.Key)
			}
			from = string(found.Key) + "\x00"
		}
		listed, more = listed+len(answer.Kvs), answer.More
	}
	if listed != len(s.writes) {
		return fmt.Errorf("the list has %d of %d keys", listed, len(s.writes))
	}
	return nil
}

func (s *Set) has(found *mvccpb.KeyValue) bool {
	const numberAt = len(prefix) + 16 + 1
	i, err := strconv.Atoi(string(found.Key[min(numberAt, len(found.Key)):]))
	return err == nil && i >= 0 && i < len(s.writes) && string(found.Value) == s.value(i)
}
