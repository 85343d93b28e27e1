// Package zoneload makes the requests of one kube-apiserver beside each member, and keeps their latencies apart: with
// distance between the members, a client of the leader and one of a follower wait for different messages.
package zoneload

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
)

const (
	prefix = "/registry/objects/"
	// objectsPerMember fit into one transaction. Half of them have the size of a Lease, and half that of a Pod.
	objectsPerMember = 100
	leaseBytes       = 500
	// changedBytes is the part of an object that an update changes.
	changedBytes = 64
)

// Load has the objects of one cluster.
type Load struct {
	apiservers []*apiserver
	writes     atomic.Int64
}

// apiserver is the client of one member. It updates only its own objects, in turn, so no update conflicts.
type apiserver struct {
	client  *clientv3.Client
	prefix  string
	objects [objectsPerMember]object
	updates atomic.Int64
}

// object is locked during an update.
type object struct {
	sync.Mutex
	key      string
	value    []byte
	revision int64
}

// Create writes the objects into a new cluster. It takes a client for each member, and the other calls name a member
// by its index there.
func Create(ctx context.Context, clients []*clientv3.Client) (*Load, error) {
	l := &Load{}
	for member, client := range clients {
		a := &apiserver{client: client, prefix: fmt.Sprintf("%smember-%d/", prefix, member)}
		var puts []clientv3.Op
		for i := range a.objects {
			o := &a.objects[i]
			o.key = fmt.Sprintf("%sobject-%03d", a.prefix, i)
			o.value = kubeload.AppendValue(nil, []int{leaseBytes, kubeload.PodBytes}[i%2])
			puts = append(puts, clientv3.OpPut(o.key, string(o.value)))
		}
		answer, err := client.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			return nil, fmt.Errorf("create the objects: %w", err)
		}
		for i := range a.objects {
			a.objects[i].revision = answer.Header.Revision
		}
		l.writes.Add(1)
		l.apiservers = append(l.apiservers, a)
	}
	return l, nil
}

// Writes is the number of acknowledged writes.
func (l *Load) Writes() int { return int(l.writes.Load()) }

// update writes the time at which it was due into the value, for the watchers.
func (l *Load) update(ctx context.Context, member int, due time.Time) error {
	a := l.apiservers[member]
	o := &a.objects[a.updates.Add(1)%objectsPerMember]
	o.Lock()
	defer o.Unlock()
	copy(o.value[rand.N(len(o.value)-changedBytes):], kubeload.AppendValue(nil, changedBytes))
	binary.BigEndian.PutUint64(o.value, uint64(due.UnixNano()))
	answer, err := a.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(o.key), "=", o.revision)).
		Then(clientv3.OpPut(o.key, string(o.value))).Else(clientv3.OpGet(o.key)).Commit()
	if err != nil {
		return fmt.Errorf("update %s: %w", o.key, err)
	}
	if !answer.Succeeded {
		return fmt.Errorf("%s does not have the revision of its last write", o.key)
	}
	o.revision = answer.Header.Revision
	l.writes.Add(1)
	return nil
}

func dueOf(value []byte) time.Time { return time.Unix(0, int64(binary.BigEndian.Uint64(value))) }

func (l *Load) get(ctx context.Context, member int) error {
	a := l.apiservers[member]
	key := a.objects[rand.N(objectsPerMember)].key
	answer, err := a.client.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	if len(answer.Kvs) == 0 {
		return fmt.Errorf("%s is missing", key)
	}
	return nil
}

func milliseconds(since time.Time) float64 { return time.Since(since).Seconds() * 1000 }
