package report

import "bytes"

// What musterd counts for its quota beside keys and values. A test in package etcdsnap compares these with a store.
const versionBytes, attachedBytes, leaseBytes = 29, 19, 32

// Tally computes the bytes in use of a musterd that is restored from a snapshot, once it has purged compacted history.
type Tally struct {
	// Compacted is the revision up to which the restored history is compacted.
	Compacted int64
	// Leases is their number.
	Leases int

	history int64
	keys    map[string]tallied
}

// tallied has the bytes of the version of a key that a compaction leaves, and those of its link to a lease.
type tallied struct{ kept, attached int64 }

// Add counts a version of a key, in the order of the revisions. recordBytes is the size of its mvccpb.KeyValue; 0 for a deletion.
func (t *Tally) Add(key []byte, revision int64, recordBytes int, leased bool) {
	if t.keys == nil {
		t.keys = map[string]tallied{}
	}
	size := int64(versionBytes + 2*len(key) + bytes.Count(key, []byte{0}) + recordBytes)
	now := tallied{kept: t.keys[string(key)].kept}
	switch {
	case revision > t.Compacted:
		t.history += size
	case recordBytes == 0:
		now.kept = 0
	default:
		now.kept = size
	}
	if leased {
		now.attached = int64(attachedBytes + len(key))
	}
	if t.keys[string(key)] = now; now == (tallied{}) {
		delete(t.keys, string(key))
	}
}

// Bytes returns the sum.
func (t *Tally) Bytes() int64 {
	sum := t.history + int64(t.Leases)*leaseBytes
	for _, k := range t.keys {
		sum += k.kept + k.attached
	}
	return sum
}
