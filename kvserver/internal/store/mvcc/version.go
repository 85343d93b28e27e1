package mvcc

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// version is one stored version of a key, valid until its iterator moves. A large value is in a
// blob file, and is read only by raw.
type version struct {
	it      *pebble.Iterator // nil if the record is in memory
	record  []byte
	name    string // the key, in a kept list
	damage  *damage
	buffers *scanBuffers // nil outside a scan
}

// key returns the key of the user. It is for the versions of a range.
func (v version) key() []byte {
	if v.it == nil {
		return []byte(v.name)
	}
	k := v.it.Key()
	return userKey(k[:split(k)])
}

// size is the length of the encoded record, 0 for a deletion.
func (v version) size() int {
	if v.it == nil {
		return len(v.record)
	}
	value := v.it.LazyValue()
	return value.Len()
}

// raw returns the encoded record, empty for a deletion.
func (v version) raw() ([]byte, error) {
	if v.it == nil {
		return v.record, nil
	}
	v.buffers.attach(v.it)
	raw, err := v.it.ValueAndErr()
	if pebble.IsCorruptionError(err) {
		return nil, v.damage.report(err)
	}
	if err != nil {
		return nil, fmt.Errorf("read a version: %w", err)
	}
	if len(raw) >= blobValue {
		// The checksum of a block does not show that a reference leads to the right value.
		if err := checkRevision(v.it.Key(), raw); err != nil {
			return nil, v.damage.report(err)
		}
	}
	return raw, nil
}

func checkRevision(versionKey, raw []byte) error {
	rev, err := decodeSuffix(versionKey[split(versionKey):])
	if err != nil {
		return err
	}
	r, err := decodeRecord(raw)
	if err == nil && r.ModRevision != rev.Main {
		err = fmt.Errorf("%w: the version of revision %d has the value of revision %d", ErrDamaged, rev.Main, r.ModRevision)
	}
	return err
}
