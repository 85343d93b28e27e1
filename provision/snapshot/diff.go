package snapshot

import (
	"context"
	"hash/maphash"
)

// Difference is a key that two snapshots have in a different form.
type Difference struct {
	Key string `json:"key"`
	// Change is what happened to the key between the snapshots: added, changed or deleted.
	Change string `json:"change"`
}

// Diff calls do for each key whose value differs between two snapshots, in no order. Both
// must have passed CheckReadable. It keeps a few bytes for each key in memory, and the key.
func Diff(from, to string, do func(Difference)) error {
	seed := maphash.MakeSeed()
	before, err := values(from, seed)
	if err != nil {
		return err
	}
	after, err := values(to, seed)
	if err != nil {
		return err
	}
	for key, value := range after {
		old, existed := before[key]
		switch {
		case !existed:
			do(Difference{key, "added"})
		case old != value:
			do(Difference{key, "changed"})
		}
		delete(before, key)
	}
	for key := range before {
		do(Difference{key, "deleted"})
	}
	return nil
}

// values returns a hash of the newest value of each key that exists.
func values(path string, seed maphash.Seed) (map[string]uint64, error) {
	found := map[string]uint64{}
	err := Records(context.Background(), path, func(r Record) error {
		if r.Deleted {
			delete(found, string(r.Key))
		} else {
			found[string(r.Key)] = maphash.Bytes(seed, r.Value)
		}
		return nil
	})
	return found, err
}
