package mvcc

import (
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"
)

const (
	// filterWords is the size of a new filter: 2 MiB.
	filterWords = 1 << 18
	// keysPerWord is how many keys a filter is made for. Each full part reports about 1 % of the missing keys as present.
	keysPerWord = 5
	// filterScan is how many keys are read for a filter when the store is opened. A store with more has
	// none until it is opened again with fewer.
	filterScan = 500_000
)

// keyFilter knows keys that certainly do not exist, so that their first put need not search the store.
// It is a Bloom filter. Writers add new keys from the moment at which the store is opened, and one
// scan adds those from before.
type keyFilter struct {
	seed     maphash.Seed
	complete atomic.Bool
	stop     context.CancelFunc
	scan     sync.WaitGroup

	// These are for the goroutine of the Writers.
	parts []filterPart // the last one gets the new keys
	keys  int64        // in the store
}

// filterPart has the four bits of a key in one word, so that a lookup is one access to memory.
type filterPart []atomic.Uint64

func (p filterPart) place(hash uint64) (word *atomic.Uint64, bits uint64) {
	return &p[(hash>>32)*uint64(len(p))>>32], 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}

func (p filterPart) add(hash uint64) {
	word, bits := p.place(hash)
	word.Or(bits)
}

func (p filterPart) has(hash uint64) bool {
	word, bits := p.place(hash)
	return word.Load()&bits == bits
}

// startFilter begins a filter. No Writer may have been made before.
func (s *Store) startFilter() {
	var keys int64
	for _, interval := range s.tally.intervals {
		keys += interval.keys
	}
	if keys > filterScan {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	first := make(filterPart, filterWords)
	f := &keyFilter{seed: maphash.MakeSeed(), parts: []filterPart{first}, keys: keys, stop: stop}
	s.filter = f
	if keys == 0 {
		f.complete.Store(true)
		return
	}
	view := s.Pin()
	f.scan.Go(func() {
		defer s.cache.beginScan()()
		err := view.scanKeys(ctx, lowestKey, noUpperEnd, view.head.Current, func(key []byte) (bool, error) {
			first.add(maphash.Bytes(f.seed, key))
			return true, nil
		})
		_ = view.Close() // always nil
		f.complete.Store(err == nil)
	})
}

func (f *keyFilter) add(key []byte) {
	if f != nil {
		f.parts[len(f.parts)-1].add(maphash.Bytes(f.seed, key))
	}
}

// resize triples the filter when the store has more keys than it is made for. It counts the keys that exist and
// not those that were added: keys that come and go would take memory without end.
func (f *keyFilter) resize(grown []growth) {
	if f == nil {
		return
	}
	for _, key := range grown {
		f.keys += key.by
	}
	words := 0
	for _, part := range f.parts {
		words += len(part)
	}
	if f.keys > int64(words)*keysPerWord {
		f.parts = append(f.parts, make(filterPart, 2*words))
	}
}

// lacks reports whether a key certainly does not exist.
func (f *keyFilter) lacks(key []byte) bool {
	if f == nil || !f.complete.Load() {
		return false
	}
	hash := maphash.Bytes(f.seed, key)
	for _, part := range f.parts {
		if part.has(hash) {
			return false
		}
	}
	return true
}

// close ends the scan.
func (f *keyFilter) close() {
	if f != nil {
		f.stop()
		f.scan.Wait()
	}
}
