package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/encoding/protowire"
)

// KeyUsage is what is kept of one key. Bytes are those of keys and values as clients see them.
type KeyUsage struct {
	Key []byte
	// LiveBytes and Version are those of the current version; 0 if the key is deleted.
	LiveBytes, Version int64
	// OldVersions counts the earlier versions and the deletions that no compaction has ended.
	OldVersions, OldBytes int64
}

// Usage calls begin with the head of one state of the store, and then each with its keys, in their
// order. It counts the versions that PinnedView.Changes has. Key is valid only during the call.
// The context may have pauses (WithPauses).
func (s *Store) Usage(ctx context.Context, begin func(Head), each func(KeyUsage) error) error {
	return s.usage(ctx, math.MaxInt64, begin, each)
}

// exactUsage is how many bytes of large values UsageByLengths reads.
const exactUsage = 8 << 20

// UsageByLengths is Usage, but reads only the first few values of 2 KiB or more. The size of each further one
// can be wrong by up to 20 bytes, and its Version is 0.
func (s *Store) UsageByLengths(ctx context.Context, begin func(Head), each func(KeyUsage) error) error {
	return s.usage(ctx, exactUsage, begin, each)
}

func (s *Store) usage(ctx context.Context, readable int64, begin func(Head), each func(KeyUsage) error) (err error) {
	defer s.cache.beginScan()()
	view, err := s.PinAll()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	it, err := view.reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: []byte{versionPrefix}, UpperBound: []byte{versionPrefix + 1}})
	if err != nil {
		return fmt.Errorf("read versions: %w", err)
	}
	defer func() { err = closeIter(it, err) }()
	begin(view.head)
	walk := usageWalk{ctx: ctx, pause: pausesOf(ctx), version: version{it: it, damage: view.damage}, head: view.head, readable: readable}
	for it.First(); it.Valid(); {
		usage, err := walk.key()
		if err == nil && len(usage.Key) > 0 && usage.LiveBytes+usage.OldVersions > 0 { // see isTombstone for the empty key
			err = each(usage)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type usageWalk struct {
	ctx   context.Context
	pause func()
	version
	head   Head
	prefix []byte
	steps  int
	// readable is how many more bytes of large values are read.
	readable int64
}

// key reads the versions of the key at which the iterator is, newest first, and moves to the next key.
func (w *usageWalk) key() (KeyUsage, error) {
	w.prefix = append(w.prefix[:0], w.it.Key()[:split(w.it.Key())]...)
	usage := KeyUsage{Key: userKey(w.prefix)}
	for newest, ended := true, false; w.it.Valid() && bytes.HasPrefix(w.it.Key(), w.prefix); w.it.Next() {
		if w.steps++; w.steps%ctxCheckInterval == 0 {
			if w.pause(); w.ctx.Err() != nil {
				return usage, fmt.Errorf("read versions: %w", w.ctx.Err())
			}
		}
		if ended { // compacted, and not purged yet
			continue
		}
		rev, err := decodeSuffix(w.it.Key()[len(w.prefix):])
		if err != nil {
			return usage, err
		}
		if rev.Main > w.head.Current { // see ahead
			continue
		}
		valueBytes, version, err := w.measure(usage.Key, rev)
		if err != nil {
			return usage, err
		}
		size, deleted := int64(len(usage.Key)+valueBytes), w.size() == 0
		switch {
		case newest && !deleted:
			usage.LiveBytes, usage.Version = size, version
		case !deleted || rev.Main >= w.head.Compacted:
			usage.OldVersions++
			usage.OldBytes += size
		}
		newest, ended = false, rev.Main <= w.head.Compacted
	}
	return usage, nil
}

func (w *usageWalk) measure(key []byte, rev Revision) (valueBytes int, version int64, _ error) {
	if size := w.size(); size >= blobValue {
		w.readable -= int64(size)
		if w.readable < 0 { // assume a new key without a lease
			rest := size - Record{Key: key, CreateRevision: rev.Main, ModRevision: rev.Main, Version: 1}.size()
			return max(rest-protowire.SizeTag(fieldValue)-protowire.SizeVarint(uint64(rest)), 0), 0, nil
		}
	}
	raw, err := w.raw()
	if err != nil {
		return 0, 0, err
	}
	record, err := decodeRecord(raw)
	return len(record.Value), record.Version, err
}
