package mvcc

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// manyVersions is from how many removed versions on a key is remembered. Stepping over them takes longer than a seek.
	manyVersions = 256
	// purgedKeysKept bounds the seeks that they add to a list. The merger takes care of the keys that are forgotten.
	purgedKeysKept = 64
)

// purgedKeys lets reads skip the removed versions of deleted keys that had many. While a key has a version, a read
// stops there. Once its tombstone is removed, too, a read would step over all that Pebble has not merged away yet.
//
// An entry only says that a key was deleted at a revision. That stays true whatever is written or removed later.
type purgedKeys struct {
	sorted atomic.Pointer[[]purgedKey] // by their prefixes; only ScrubStep replaces it
	notes  int64
}

type purgedKey struct {
	prefix  []byte
	deleted Revision // zero if no tombstone of it was removed yet
	noted   int64
}

func comparePurged(k purgedKey, prefix []byte) int { return bytes.Compare(k.prefix, prefix) }

// hides reports whether the versions from the tombstone on are of no use to a read at a revision.
func (k purgedKey) hides(rev int64) bool { return k.deleted.Main > 0 && k.deleted.Main <= rev }

// tombstone is the version key of the deletion.
func (k purgedKey) tombstone() []byte { return appendSuffix(slices.Clip(k.prefix), k.deleted) }

func (p *purgedKeys) all() []purgedKey {
	if keys := p.sorted.Load(); keys != nil {
		return *keys
	}
	return nil
}

// note records how many versions of a key are removed, and the newest tombstone among them or else zero. A key that still exists is
// remembered, too, because a later removal may find little more than its tombstone.
func (p *purgedKeys) note(prefix []byte, versions int, deleted Revision) {
	if versions < manyVersions && deleted.Main == 0 {
		return
	}
	keys := p.all()
	at, known := slices.BinarySearchFunc(keys, prefix, comparePurged)
	if !known && versions < manyVersions {
		return
	}
	if keys = slices.Clone(keys); !known {
		keys = slices.Insert(keys, at, purgedKey{prefix: bytes.Clone(prefix)})
	}
	p.notes++
	if keys[at].noted = p.notes; deleted.Main > 0 {
		keys[at].deleted = deleted
	}
	if len(keys) > purgedKeysKept {
		oldest := slices.MinFunc(keys, func(a, b purgedKey) int { return int(a.noted - b.noted) }).noted
		keys = slices.DeleteFunc(keys, func(k purgedKey) bool { return k.noted == oldest })
	}
	p.sorted.Store(&keys)
}

// seek is SeekPrefixGE for the newest version of a key at a revision, except that it may not find a tombstone.
func (p *purgedKeys) seek(it *pebble.Iterator, to []byte, rev int64) bool {
	keys := p.all()
	if at, known := slices.BinarySearchFunc(keys, to[:split(to)], comparePurged); known && keys[at].hides(rev) {
		limit := keys[at].tombstone() // a seek by prefix takes none
		return it.SeekGEWithLimit(to, limit) == pebble.IterValid && bytes.Compare(it.Key(), limit) < 0
	}
	return it.SeekPrefixGE(to)
}

// cut takes the versions that a scan at a revision can skip out of its pieces.
func (p *purgedKeys) cut(pieces []piece, rev int64) []piece {
	keys := p.all()
	if len(keys) == 0 {
		return pieces
	}
	var left []piece
	for _, rest := range pieces {
		first, _ := slices.BinarySearchFunc(keys, rest.lower, comparePurged)
		end, _ := slices.BinarySearchFunc(keys, rest.upper, comparePurged)
		for _, k := range keys[first:end] {
			if k.hides(rev) {
				left = append(left, piece{lower: rest.lower, upper: k.prefix}, piece{lower: k.prefix, upper: k.tombstone(), oneKey: true})
				rest.lower = immediateSuccessor(nil, k.prefix)
			}
		}
		left = append(left, rest)
	}
	return slices.DeleteFunc(left, func(p piece) bool { return bytes.Compare(p.lower, p.upper) >= 0 })
}
