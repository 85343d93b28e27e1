package machine

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// leaseList has the leases of a store in memory, from the first time that they are listed. In the store, a list
// steps over every revoked lease that Pebble has not merged away yet.
type leaseList struct {
	mu      sync.Mutex
	byID    map[int64]Lease // nil until the first list
	removed int             // from this map
}

// all returns the leases, by ID taken for unsigned. The first call reads them with load.
func (l *leaseList) all(load func() ([]Lease, error)) ([]Lease, error) {
	all, err := l.unsorted(load)
	slices.SortFunc(all, func(a, b Lease) int { return cmp.Compare(uint64(a.ID), uint64(b.ID)) })
	return all, err
}

func (l *leaseList) unsorted(load func() ([]Lease, error)) ([]Lease, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID != nil {
		return slices.AppendSeq(slices.Grow([]Lease(nil), len(l.byID)), maps.Values(l.byID)), nil
	}
	all, err := load()
	if err != nil {
		return nil, err
	}
	l.byID = make(map[int64]Lease, len(all))
	for _, lease := range all {
		l.byID[lease.ID] = lease
	}
	return all, nil
}

// apply takes the changes of a step after its commit. If the first list came in between, repeating them is idempotent.
func (l *leaseList) apply(changes []LeaseChange) {
	if len(changes) == 0 { // other steps do not wait for a list
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		return
	}
	for _, change := range changes {
		if change.Gone {
			delete(l.byID, change.ID)
			l.removed++
		} else {
			l.byID[change.ID] = change.Lease
		}
	}
	// A map never shrinks, and a loop over it visits its empty slots, too.
	if l.removed > 4*len(l.byID) {
		l.byID, l.removed = maps.Collect(maps.All(l.byID)), 0
	}
}
