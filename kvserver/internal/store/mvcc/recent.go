package mvcc

import (
	linked "container/list"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// recentValues keeps the large versions that were written last, for the next event of their key and
// for gets. It shares them with the events, so it copies nothing and fills only while events are recorded.
// A reader names the revision that it needs, so an outdated entry does no harm.
type recentValues struct {
	limit int64 // bytes

	mu    sync.RWMutex
	byKey map[string]*linked.Element
	order linked.List // of *mvccpb.KeyValue, the oldest first
	size  int64
}

func newRecentValues(limit int64) *recentValues {
	return &recentValues{limit: limit, byKey: map[string]*linked.Element{}}
}

// get returns the last version that a revision has written to a key, or nil. It must not be changed.
func (c *recentValues) get(key []byte, revision int64) *mvccpb.KeyValue {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if entry := c.byKey[string(key)]; entry != nil {
		if kv := entry.Value.(*mvccpb.KeyValue); kv.ModRevision == revision {
			return kv
		}
	}
	return nil
}

// add takes all events of a committed step.
func (c *recentValues) add(events []*mvccpb.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range events {
		if entry := c.byKey[string(e.Kv.Key)]; entry != nil {
			c.removeLocked(entry)
		}
		if size := recentSize(e.Kv); len(e.Kv.Value) >= blobValue && size <= c.limit/16 {
			c.byKey[string(e.Kv.Key)] = c.order.PushBack(e.Kv)
			c.size += size
		}
	}
	for c.size > c.limit {
		c.removeLocked(c.order.Front())
	}
}

func (c *recentValues) removeLocked(entry *linked.Element) {
	kv := c.order.Remove(entry).(*mvccpb.KeyValue)
	delete(c.byKey, string(kv.Key))
	c.size -= recentSize(kv)
}

func recentSize(kv *mvccpb.KeyValue) int64 {
	const overhead = 256
	return int64(2*len(kv.Key) + len(kv.Value) + overhead)
}

// load puts the record of a stored version into memory if it is known. c may be nil.
func (c *recentValues) load(key []byte, stored version) version {
	if c == nil || stored.size() < blobValue {
		return stored
	}
	at := stored.it.Key()
	rev, err := decodeSuffix(at[split(at):])
	if kv := c.get(key, rev.Main); err == nil && kv != nil {
		r := Record{Key: kv.Key, Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version, Lease: kv.Lease}
		return version{record: r.append(make([]byte, 0, r.size()))}
	}
	return stored
}
