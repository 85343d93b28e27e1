// Package kubeload makes the requests of kube-apiservers: updates that compare the revision, gets,
// events with a lease, and one watch with previous values for each resource.
package kubeload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	// concurrency is the number of open requests at saturation.
	concurrency = 192
	// changedBytes is the part of an object that an update changes.
	changedBytes = 64
	eventBytes   = 700
	// createdAtOnce is the number of Pods in a transaction of CreateLarge.
	createdAtOnce = 64
	// PodBytes is the mean size of a Pod.
	PodBytes = 8000
	// eventsPerLease and eventTTL, in seconds, are the defaults of kube-apiserver.
	eventsPerLease, eventTTL = 1000, 3600
)

// resource is a kind of object. The requests that no resource has create events.
type resource struct {
	name                     string
	count, smallest, largest int
	updates, gets            int  // percent of all requests
	encrypted                bool // every write changes all bytes
	objects                  []object
}

func (r *resource) prefix() string { return "/registry/" + r.name + "/" }

func (r *resource) key(i int) string {
	return fmt.Sprintf("%snamespace-%d/object-%07d", r.prefix(), i%50, i)
}

// object is the entry in the cache of a kube-apiserver. It is locked during an update.
type object struct {
	sync.Mutex
	value    []byte // nil if it is not kept
	size     int
	revision int64
}

// Load has the objects of one cluster.
type Load struct {
	clients   []*clientv3.Client
	resources []*resource
	writes    atomic.Int64
	updates   atomic.Int64 // the writes that are watched
	// onUpdate, unless nil, is called with the stamp of each acknowledged update.
	onUpdate func(sent time.Time)

	eventsMu sync.Mutex
	events   int
	lease    clientv3.LeaseID
}

// Create writes the objects. Each client stands for one kube-apiserver.
func Create(ctx context.Context, clients []*clientv3.Client, pods int) (*Load, error) {
	return create(ctx, clients, pods, false)
}

// CreateLarge is Create for more Pods than fit into the memory of the clients. It writes many in one
// transaction, and an update replaces all bytes of one.
func CreateLarge(ctx context.Context, clients []*clientv3.Client, pods int) (*Load, error) {
	return create(ctx, clients, pods, true)
}

func create(ctx context.Context, clients []*clientv3.Client, pods int, large bool) (*Load, error) {
	l := &Load{clients: clients, resources: []*resource{
		{name: "leases", count: 1000, smallest: 500, largest: 500, updates: 35},
		{name: "pods", count: pods, smallest: 4000, largest: 12_000, updates: 28, gets: 15},
		{name: "minions", count: 1000, smallest: 8000, largest: 16_000, updates: 5},
		{name: "secrets", count: 2000, smallest: 1000, largest: 7000, updates: 2, encrypted: true},
	}}
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(concurrency)
	for _, r := range l.resources {
		r.objects = make([]object, r.count)
		for i := range r.objects {
			r.objects[i].size = r.smallest + rand.N(r.largest-r.smallest+1)
		}
		if large && r.name == "pods" {
			if err := l.createMany(ctx, r); err != nil {
				return nil, errors.Join(err, writing.Wait())
			}
			continue
		}
		for i := range r.objects {
			r.objects[i].value = AppendValue(nil, r.objects[i].size)
			writing.Go(func() error { return l.update(ctx, r, i) })
		}
	}
	return l, writing.Wait()
}

func (l *Load) createMany(ctx context.Context, r *resource) error {
	const writers = 12
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(writers)
	for first := 0; first < r.count && ctx.Err() == nil; first += createdAtOnce {
		writing.Go(func() error {
			objects := r.objects[first:min(first+createdAtOnce, r.count)]
			puts, value := make([]clientv3.Op, len(objects)), []byte(nil)
			for i := range objects {
				value = AppendValue(value[:0], objects[i].size)
				puts[i] = clientv3.OpPut(r.key(first+i), string(value))
			}
			answer, err := l.client().Txn(ctx).Then(puts...).Commit()
			if err != nil {
				return err
			}
			for i := range objects {
				objects[i].revision = answer.Header.Revision
			}
			l.writes.Add(1)
			return nil
		})
	}
	return writing.Wait()
}

// Through replaces the clients between two phases.
func (l *Load) Through(clients []*clientv3.Client) { l.clients = clients }

// Writes is the number of acknowledged writes.
func (l *Load) Writes() int { return int(l.writes.Load()) }

func (l *Load) client() *clientv3.Client { return l.clients[rand.N(len(l.clients))] }

func (l *Load) request(ctx context.Context) (read bool, _ error) {
	n := rand.N(100)
	for _, r := range l.resources {
		if n -= r.updates; n < 0 {
			return false, l.update(ctx, r, rand.N(r.count))
		}
		if n -= r.gets; n < 0 {
			got, err := l.client().Get(ctx, r.key(rand.N(r.count)))
			if err == nil && len(got.Kvs) == 0 {
				err = fmt.Errorf("one of the %s is missing", r.name)
			}
			return true, err
		}
	}
	return false, l.createEvent(ctx)
}

func (l *Load) update(ctx context.Context, r *resource, i int) (err error) {
	for !r.objects[i].TryLock() { // waiting would count as the latency of the server
		i = (i + 1) % r.count
		runtime.Gosched()
	}
	o := &r.objects[i]
	defer o.Unlock()
	value := o.value
	switch {
	case value == nil:
		value = AppendValue(nil, o.size)
	case r.encrypted:
		randomize(value)
	default:
		copy(value[rand.N(len(value)-changedBytes):], AppendValue(nil, changedBytes))
	}
	sent := time.Now()
	stamp(value, sent)
	l.updates.Add(1)
	o.revision, err = l.write(ctx, r.key(i), value, o.revision, clientv3.NoLease)
	if err == nil && l.onUpdate != nil {
		l.onUpdate(sent)
	}
	return err
}

var errConflict = errors.New("the key does not have the revision of its last write")

func (l *Load) write(ctx context.Context, key string, value []byte, revision int64, lease clientv3.LeaseID) (int64, error) {
	answer, err := l.client().Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
		Then(clientv3.OpPut(key, string(value), clientv3.WithLease(lease))).Else(clientv3.OpGet(key)).Commit()
	if err != nil {
		return revision, err
	}
	if !answer.Succeeded {
		for _, found := range answer.Responses[0].GetResponseRange().GetKvs() {
			revision = found.ModRevision
		}
		return revision, fmt.Errorf("%s: %w", key, errConflict)
	}
	l.writes.Add(1)
	return answer.Header.Revision, nil
}

func (l *Load) createEvent(ctx context.Context) error {
	lease, err := l.eventLease(ctx)
	if err == nil {
		_, err = l.write(ctx, fmt.Sprintf("/registry/events/namespace-%d/%x", rand.N(50), rand.Uint64()), AppendValue(nil, eventBytes), 0, lease)
	}
	return err
}

func (l *Load) eventLease(ctx context.Context) (clientv3.LeaseID, error) {
	l.eventsMu.Lock()
	defer l.eventsMu.Unlock()
	if l.events%eventsPerLease == 0 {
		granted, err := l.client().Grant(ctx, eventTTL)
		if err != nil {
			return 0, err
		}
		l.lease = granted.ID
	}
	l.events++
	return l.lease, nil
}
