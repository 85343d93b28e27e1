package mvcc

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"sync"
)

var castagnoliJoiner = sync.OnceValue(func() *crcJoiner { return newCRCJoiner(crc32.Castagnoli) })

// hasher hashes changes in the form in which etcd stores them: in a bucket
// named "key", under their revision, as encoded KeyValues (etcd's
// server/storage/mvcc/revision.go and hash.go). It joins their sums, and reads no value.
type hasher struct {
	view    *PinnedView
	portion int // see findReplaced
	sum     uint32
}

func newHasher(v *PinnedView) *hasher {
	return &hasher{view: v, portion: replacedPortion, sum: crc32.Checksum([]byte("key"), castagnoli)}
}

// addHistory adds, in the order in which they were made, the changes after the
// compacted revision and up to rev, and of the older ones those that still give
// a key its value at keptAt.
func (h *hasher) addHistory(ctx context.Context, rev, keptAt int64) (err error) {
	sums, err := h.view.openSums(ctx)
	if err != nil {
		return err
	}
	defer func() { err = sums.close(err) }()
	joiner := castagnoliJoiner()
	var deletion []byte
	return h.view.eachKept(ctx, rev, keptAt, h.portion, func(c historyRecord) error {
		if c.kind != kindTombstone {
			put, err := sums.of(c)
			h.sum = joiner.join(h.sum, put.sum, hashedRevisionLen+put.size)
			return err
		}
		if c.rev.Main > h.view.head.Compacted {
			deletion = appendBytes(append(appendHashedRevision(deletion[:0], c.rev), 't'), fieldKey, c.key)
			h.sum = crc32.Update(h.sum, castagnoli, deletion)
		}
		return nil
	})
}

const hashedRevisionLen = 8 + 1 + 8

func appendHashedRevision(b []byte, rev Revision) []byte {
	b = append(binary.BigEndian.AppendUint64(b, uint64(rev.Main)), '_')
	return binary.BigEndian.AppendUint64(b, uint64(rev.Sub))
}
