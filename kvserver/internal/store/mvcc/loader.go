package mvcc

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/cockroachdb/pebble/v2"
)

// loadBatchBytes is so small that Pebble lets the Loader use the memory of its batch again.
const loadBatchBytes = 256 << 10

// Loader fills a new store with existing changes.
type Loader struct {
	store *Store
	batch *pebble.Batch
	last  Revision
	bytes int64
	// leased has the keys of which a version has a lease.
	leased  *filterPart
	seed    maphash.Seed
	scratch [hashedRevisionLen]byte
}

// NewLoader begins to fill the store, which must be new. It must end with
// Finish or Discard.
func (s *Store) NewLoader() (*Loader, error) {
	if head := s.Head(); head != (Head{Current: 1, Compacted: noRevision}) {
		return nil, fmt.Errorf("fill the database: it is not empty, it is at revision %d", head.Current)
	}
	return &Loader{store: s, batch: s.db.NewBatch(), leased: new(make(filterPart, filterWords)), seed: maphash.MakeSeed()}, nil
}

// Add adds a change. Changes must be added in order, and only changes that a
// compaction removes may be missing. The error is ErrDamaged if the change is
// inconsistent.
func (l *Loader) Add(c Change) error {
	if c.Rev.Main < max(l.last.Main, 1) || c.Rev.Main == l.last.Main && c.Rev.Sub <= l.last.Sub {
		return fmt.Errorf("%w: revision %d.%d follows %d.%d", ErrDamaged, c.Rev.Main, c.Rev.Sub, l.last.Main, l.last.Sub)
	}
	kind := byte(kindTombstone)
	if !c.Tombstone {
		record, err := decodeRecord(c.Record)
		if err != nil {
			return fmt.Errorf("revision %d.%d: %w", c.Rev.Main, c.Rev.Sub, err)
		}
		kind = kindUpdate
		if record.CreateRevision == record.ModRevision && record.Version <= 1 {
			kind = kindCreate
		}
		if len(c.Record) >= blobValue {
			record.Key = c.Key
			if err := putNumbers(l.batch, c.Rev, record); err != nil {
				return err
			}
		}
		if record.Lease != 0 {
			l.leased.add(maphash.Bytes(l.seed, c.Key))
		}
		if err := l.store.sums.add(l.store.db, sumOf(&l.scratch, c.Rev, c.Record)); err != nil {
			return err
		}
	}
	key := appendSuffix(appendPrefix(make([]byte, 0, prefixLen(c.Key)+suffixLen), c.Key), c.Rev)
	if err := l.batch.Set(key, c.Record, nil); err != nil {
		return fmt.Errorf("write a version: %w", err)
	}
	l.store.filter.add(c.Key)
	value := append([]byte{kind}, c.Key...)
	if err := l.batch.Set(appendHistoryKey(nil, c.Rev), value, nil); err != nil {
		return fmt.Errorf("write a history record: %w", err)
	}
	l.last = c.Rev
	l.bytes += versionSize(c.Key, len(c.Record))
	if l.batch.Len() < loadBatchBytes {
		return nil
	}
	return l.flush()
}

func (l *Loader) flush() error {
	if err := l.store.db.Apply(l.batch, pebble.NoSync); err != nil {
		return fmt.Errorf("fill the database: %w", err)
	}
	l.batch.Reset()
	return nil
}

// Finish completes the store: the current revision is that of the last change, or
// compacted if that is higher. A compacted of -1 means that the store was never
// compacted.
func (l *Loader) Finish(compacted int64) error {
	head := Head{Current: max(l.last.Main, compacted, 1), Compacted: max(compacted, noRevision)}
	if head != l.store.Head() {
		if err := l.batch.Set(metaKey(metaHead), head.encode(), nil); err != nil {
			return fmt.Errorf("write the database's head: %w", err)
		}
		if err := putNumbered(l.batch, head); err != nil {
			return err
		}
	}
	if err := l.store.Charge(l.batch, l.bytes); err != nil {
		return err
	}
	if err := l.flush(); err != nil {
		return err
	}
	l.store.head.Store(&head)
	l.store.hashed.Store(nil)
	return errors.Join(l.Discard(), l.store.tally.recount(head, false))
}

// EachLeased calls fn with every key that has a lease. It follows Finish, and reads few other values.
func (l *Loader) EachLeased(fn func(key []byte, lease int64) error) error {
	view := l.store.Pin()
	err := view.scan(context.Background(), lowestKey, noUpperEnd, view.head.Current, func(found version) (bool, error) {
		if !l.leased.has(maphash.Bytes(l.seed, found.key())) {
			return true, nil
		}
		raw, err := found.raw()
		if err != nil {
			return false, err
		}
		r, err := decodeRecord(raw)
		if err == nil && r.Lease != 0 {
			err = fn(r.Key, r.Lease)
		}
		return true, err
	})
	return errors.Join(err, view.Close())
}

// Discard releases the loader. Without Finish the store is of no use.
func (l *Loader) Discard() error { return l.batch.Close() }
