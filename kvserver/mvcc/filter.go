package mvcc

import (
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"
)

const (
	// filterKeys is for how many keys a filter is made at least. It takes one byte for each.
	filterKeys = 2 << 20
	// filterScan is how many keys are read for a filter when the store is opened. A store with more has
	// none until it is opened again with fewer.
	filterScan = 500_000
	filterBits = 4 // that are set for a key
)

// keyFilter knows keys that certainly do not exist, so that their first put need not search the store.
// It is a Bloom filter. Writers add new keys from the moment at which the store is opened, and one
// scan adds those from before.
type keyFilter struct {
	seed     maphash.Seed
	bits     []atomic.Uint64
	complete atomic.Bool
	stop     context.CancelFunc
	scan     sync.WaitGroup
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
	f := &keyFilter{seed: maphash.MakeSeed(), bits: make([]atomic.Uint64, filterKeys/8), stop: stop}
	s.filter = f
	if keys == 0 {
		f.complete.Store(true)
		return
	}
	view := s.Pin()
	f.scan.Go(func() {
		defer s.cache.beginScan()()
		err := view.Visit(ctx, lowestKey, noUpperEnd, func(r Record) (bool, error) {
			f.add(r.Key)
			return true, nil
		})
		_ = view.Close() // always nil
		f.complete.Store(err == nil)
	})
}

// places calls fn with the bits of a key until it returns false.
func (f *keyFilter) places(key []byte, fn func(word *atomic.Uint64, bit uint64) bool) {
	sum := maphash.Bytes(f.seed, key)
	step := sum>>32 | 1
	for range filterBits {
		at := sum % uint64(len(f.bits)*64)
		if !fn(&f.bits[at/64], 1<<(at%64)) {
			return
		}
		sum += step
	}
}

func (f *keyFilter) add(key []byte) {
	if f == nil {
		return
	}
	f.places(key, func(word *atomic.Uint64, bit uint64) bool {
		if word.Load()&bit == 0 {
			word.Or(bit)
		}
		return true
	})
}

// lacks reports whether a key certainly does not exist.
func (f *keyFilter) lacks(key []byte) (missing bool) {
	if f == nil || !f.complete.Load() {
		return false
	}
	f.places(key, func(word *atomic.Uint64, bit uint64) bool {
		missing = word.Load()&bit == 0
		return !missing
	})
	return missing
}

// close ends the scan.
func (f *keyFilter) close() {
	if f != nil {
		f.stop()
		f.scan.Wait()
	}
}
