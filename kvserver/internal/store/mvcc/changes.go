package mvcc

import (
	"context"
	"runtime"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Change is one change of the history as etcd stores it.
type Change struct {
	Rev Revision
	// Tombstone is true for a deletion, which has no Record.
	Tombstone bool
	// Key is the user's.
	Key []byte
	// Record is what a put wrote, an encoded mvccpb.KeyValue.
	Record []byte
}

// PinAll is Pin for callers that also read the owner's keys: the view and Reader
// show the same moment, which may be later than that of an earlier Head.
func (s *Store) PinAll() (*PinnedView, error) {
	view := s.pin(Head{})
	// Whatever was removed from the snapshot was compacted in it before, so
	// nothing that can be read at its own head is missing.
	head, err := readHead(view.snapshot)
	if err != nil {
		_ = view.Close() // always nil
		return nil, err
	}
	view.head = head
	return view, nil
}

// Reader reads everything in the view, the keys of the store's owner included.
func (v *PinnedView) Reader() pebble.Reader { return v.snapshot }

// keptChange is a change without its record.
type keptChange struct {
	historyRecord
	// sum has the size of the record, and its CRC if summed is set.
	sum    versionSum
	summed bool
}

// eachSized is eachKept with the sizes. It reads no value.
func (v *PinnedView) eachSized(ctx context.Context, fn func(keptChange) error) (err error) {
	sums, err := v.openSums(ctx)
	if err != nil {
		return err
	}
	defer func() { err = sums.close(err) }()
	return v.eachKept(ctx, func(record historyRecord) (err error) {
		c := keptChange{historyRecord: record}
		if c.kind == kindTombstone {
			return fn(c)
		}
		if c.sum, c.summed, err = sums.find(c.rev); err != nil {
			return err
		}
		if !c.summed {
			if err := sums.versions.find(record); err != nil {
				return err
			}
			c.sum.size = uint32(sums.versions.size())
		}
		return fn(c)
	})
}

func (c keptChange) with(record []byte) Change {
	return Change{Rev: c.rev, Tombstone: c.kind == kindTombstone, Key: c.key, Record: record}
}

// ChangeSizes is Changes with the size of each record instead of the record. It reads no value.
func (v *PinnedView) ChangeSizes(ctx context.Context, fn func(c Change, size int) error) error {
	return v.eachSized(ctx, func(c keptChange) error { return fn(c.with(nil), int(c.sum.size)) })
}

// Changes calls fn with the changes that remain after the compaction, in the order
// in which they were made, whether or not the others are purged already. They are
// the complete history: Loader creates an equal store from them. A change is valid
// only during the call. The error is ErrDamaged for a value that differs from its sum, unless
// the store is opened only to read: that is how the last copy of the data is saved.
func (v *PinnedView) Changes(ctx context.Context, fn func(Change) error) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	readers := min(max(runtime.GOMAXPROCS(0)/2, 1), mostReaders)
	ahead := newReadAhead(v, readers)
	var listing error
	tasks.Go(func() { listing = ahead.list(ctx) })
	for range readers {
		tasks.Go(func() { ahead.read(ctx) })
	}
	for p := range ahead.ordered {
		if err := <-p.read; err != nil {
			return err
		}
		if err := ahead.deliver(p, fn); err != nil {
			return err
		}
		ahead.free <- p
	}
	tasks.Wait()
	return listing
}
