package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hasher hashes changes in the form in which etcd stores them: in a bucket
// named "key", under their revision, as encoded KeyValues (etcd's
// server/storage/mvcc/revision.go and hash.go).
//
// etcd has them in the order of the hash, that of their revisions. Here they
// lie in the order of the keys, and to look each up costs many times what
// reading them in passing does. So they are hashed one by one as they come, and
// the hashes put together in order, which a CRC allows. What is noted of each
// change is bounded: of a long history a portion is hashed at a time.
//
// Large values are the exception. Blob files have them roughly in the order of
// their revisions, so they are looked up in that order.
type hasher struct {
	view    *PinnedView
	portion int // how many changes are noted at most
	sum     uint32
	joiner  crcJoiner
	buf     []byte

	// known is nil if all values are read. Otherwise used gets the sums of the large versions.
	known *knownSums
	used  []versionSum
}

// hashPortion takes 24 MiB.
const hashPortion = 1 << 20

func newHasher(v *PinnedView) *hasher {
	return &hasher{view: v, portion: hashPortion, sum: crc32.Checksum([]byte("key"), castagnoli), joiner: newCRCJoiner(crc32.Castagnoli)}
}

// hashedChange is the hash of one change.
type hashedChange struct {
	rev  Revision
	sum  uint32
	size uint32 // 0 for a large value that is not read yet
}

func compareRevisions(a, b Revision) int {
	return cmp.Or(cmp.Compare(a.Main, b.Main), cmp.Compare(a.Sub, b.Sub))
}

// addHistory adds, in the order in which they were made, the changes after the
// compacted revision and up to rev, and of the older ones those that still give
// a key its value at keptAt.
func (h *hasher) addHistory(ctx context.Context, rev, keptAt int64) error {
	from, last := Revision{Main: 1}, false
	if rev-h.view.head.Compacted < int64(h.portion) { // probably everything can be noted at once
		changes, err := h.changes(ctx, from, newestAt(rev), keptAt, h.portion)
		if err == nil {
			return h.join(ctx, changes)
		}
		if !errors.Is(err, errManyChanges) {
			return err
		}
	}
	for !last {
		to := newestAt(rev)
		end, err := h.endOfPortion(ctx, from, rev)
		if err != nil {
			return err
		}
		if last = end == nil; !last {
			to = *end
		}
		changes, err := h.changes(ctx, from, to, keptAt, math.MaxInt)
		if err != nil {
			return err
		}
		if err := h.join(ctx, changes); err != nil {
			return err
		}
		from = Revision{Main: to.Main, Sub: to.Sub + 1}
	}
	return nil
}

// join adds the hashes of changes that follow those before.
func (h *hasher) join(ctx context.Context, changes []hashedChange) error {
	slices.SortFunc(changes, func(a, b hashedChange) int { return compareRevisions(a.rev, b.rev) })
	if err := h.readLarge(ctx, changes); err != nil {
		return err
	}
	for _, change := range changes {
		h.sum = h.joiner.join(h.sum, change.sum, change.size)
		if h.known != nil && change.size >= hashedRevisionLen+blobValue {
			h.used = append(h.used, versionSum{change.rev.Main, change.rev.Sub, change.sum})
		}
	}
	return nil
}

// readLarge completes those of the sorted changes that are not read yet.
func (h *hasher) readLarge(ctx context.Context, changes []hashedChange) (err error) {
	if len(changes) == 0 {
		return nil
	}
	history, err := h.view.openHistory(ctx, changes[0].rev.Main, changes[len(changes)-1].rev.Main)
	if err != nil {
		return err
	}
	defer func() { err = closeIter(history.it, err) }()
	versions, err := h.view.openVersions(ctx)
	if err != nil {
		return err
	}
	defer func() { err = closeIter(versions.it, err) }()
	steps, pause := 0, pausesOf(ctx)
	for i, change := range changes {
		if change.size > 0 {
			continue
		}
		if steps++; steps%ctxCheckInterval == 0 {
			if pause(); ctx.Err() != nil {
				return fmt.Errorf("read versions: %w", ctx.Err())
			}
		}
		record, err := history.at(change.rev)
		if err != nil {
			return err
		}
		raw, err := versions.at(record)
		if err != nil {
			return err
		}
		h.buf = appendHashedRevision(h.buf[:0], change.rev)
		changes[i] = h.hashed(change.rev, raw)
	}
	return nil
}

// endOfPortion is the last change of a portion that begins at from; nil when
// everything up to rev is in it.
func (h *hasher) endOfPortion(ctx context.Context, from Revision, rev int64) (_ *Revision, err error) {
	history, err := h.view.openHistory(ctx, from.Main, rev)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeIter(history.it, err) }()
	for n := 0; ; {
		change, ok, err := history.next()
		if err != nil || !ok {
			return nil, err
		}
		if compareRevisions(change.rev, from) < 0 {
			continue
		}
		if n++; n == h.portion {
			return &change.rev, nil
		}
	}
}

// errManyChanges ends changes.
var errManyChanges = errors.New("there are more changes than can be noted at once")

// changes hashes those in [from, to], in no order. It ends with errManyChanges if there are more than most.
func (h *hasher) changes(ctx context.Context, from, to Revision, keptAt int64, most int) (changes []hashedChange, err error) {
	it, err := h.view.reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: []byte{versionPrefix}, UpperBound: []byte{versionPrefix + 1}})
	if err != nil {
		return nil, fmt.Errorf("read versions: %w", err)
	}
	defer func() { err = closeIter(it, err) }()
	var key []byte // encoded; of the versions that are read
	found := false // its version at keptAt, or the one before
	compacted := h.view.head.Compacted
	steps, pause := 0, pausesOf(ctx)
	for valid := it.First(); valid; valid = it.Next() {
		if steps++; steps%ctxCheckInterval == 0 {
			if pause(); ctx.Err() != nil {
				return nil, fmt.Errorf("read versions: %w", ctx.Err())
			}
		}
		k := it.Key()
		n := split(k)
		if !bytes.Equal(k[:n], key) {
			key, found = append(key[:0], k[:n]...), false
		}
		rev, err := decodeSuffix(k[n:])
		if err != nil {
			return nil, err
		}
		newest := !found && rev.Main <= keptAt
		found = found || newest
		if compareRevisions(rev, from) < 0 || compareRevisions(rev, to) > 0 {
			continue
		}
		stored := version{it: it, damage: h.view.damage}
		if rev.Main <= compacted && (!newest || isTombstone(key, stored.size())) {
			continue
		}
		if len(changes) == most {
			return nil, errManyChanges
		}
		change, err := h.change(rev, key, stored)
		if err != nil {
			return nil, err
		}
		changes = append(changes, change)
	}
	return changes, nil
}

// isTombstone tells whether a version, under an encoded key, is a deletion. A
// snapshot whose revision was bumped by etcdutl has a put of nothing, under the
// empty key, which clients cannot use.
func isTombstone(key []byte, size int) bool { return size == 0 && len(userKey(key)) > 0 }

// change hashes what a change wrote, unless that needs a large value.
func (h *hasher) change(rev Revision, key []byte, stored version) (hashedChange, error) {
	size := stored.size()
	if size >= blobValue {
		if sum, ok := h.known.find(rev); ok {
			return hashedChange{rev: rev, sum: sum, size: uint32(hashedRevisionLen + size)}, nil
		}
		return hashedChange{rev: rev}, nil
	}
	raw, err := stored.raw()
	if err != nil {
		return hashedChange{}, err
	}
	h.buf = appendHashedRevision(h.buf[:0], rev)
	if isTombstone(key, size) {
		h.buf = appendBytes(append(h.buf, 't'), fieldKey, userKey(key))
	}
	return h.hashed(rev, raw), nil
}

// hashed hashes the buffer and a record.
func (h *hasher) hashed(rev Revision, raw []byte) hashedChange {
	return hashedChange{rev: rev, sum: sumOf(h.buf, raw), size: uint32(len(h.buf) + len(raw))}
}

const hashedRevisionLen = 8 + 1 + 8

func appendHashedRevision(b []byte, rev Revision) []byte {
	b = append(binary.BigEndian.AppendUint64(b, uint64(rev.Main)), '_')
	return binary.BigEndian.AppendUint64(b, uint64(rev.Sub))
}

func sumOf(revision, raw []byte) uint32 {
	return crc32.Update(crc32.Update(0, castagnoli, revision), castagnoli, raw)
}
