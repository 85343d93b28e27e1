package mvcc

import (
	"bytes"
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// historyRecord is one change. The key is valid until the next one is read.
type historyRecord struct {
	rev  Revision
	kind byte
	key  []byte
}

func (r Revision) next() Revision {
	if r == newestAt(r.Main) {
		return Revision{Main: r.Main + 1}
	}
	return Revision{Main: r.Main, Sub: r.Sub + 1}
}

// historyReader reads history records in order.
type historyReader struct {
	ctx     context.Context
	it      *pebble.Iterator
	started bool
	steps   int
	seek    []byte
}

// openHistory reads the revisions from first to last, which must be positive.
func (v View) openHistory(ctx context.Context, first, last int64) (*historyReader, error) {
	it, err := v.reader.NewIterWithContext(ctx, &pebble.IterOptions{
		LowerBound: appendHistoryKey(nil, Revision{Main: first}),
		UpperBound: appendHistoryKey(nil, Revision{Main: last + 1}),
	})
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	return &historyReader{ctx: ctx, it: it}, nil
}

// eachChange calls fn with the records from the revision first to last.
func (v View) eachChange(ctx context.Context, first, last int64, fn func(historyRecord) error) (err error) {
	if first > last {
		return nil
	}
	history, err := v.openHistory(ctx, first, last)
	if err != nil {
		return err
	}
	defer func() { err = v.closeHistory(history, err) }()
	return history.each(fn)
}

func (v View) closeHistory(r *historyReader, err error) error {
	if v.forClient {
		v.store.NoteRead(r.it, []byte{historyPrefix}, []byte{historyPrefix + 1})
	}
	return closeIter(r.it, err)
}

// between makes the reader begin again, with the records from one revision up to another.
func (r *historyReader) between(first, last Revision) {
	r.it.SetBounds(appendHistoryKey(nil, first), appendHistoryKey(nil, last.next()))
	r.started = false
}

func (r *historyReader) each(fn func(historyRecord) error) error {
	for pause := pausesOf(r.ctx); ; {
		c, ok, err := r.next()
		if err != nil || !ok {
			return err
		}
		if err := fn(c); err != nil {
			return err
		}
		if r.steps%ctxCheckInterval == 0 {
			pause()
		}
	}
}

// next returns false after the last record.
func (r *historyReader) next() (historyRecord, bool, error) {
	if r.steps++; r.steps%ctxCheckInterval == 0 && r.ctx.Err() != nil {
		return historyRecord{}, false, fmt.Errorf("read the history: %w", r.ctx.Err())
	}
	step := r.it.First
	if r.started {
		step = r.it.Next
	}
	r.started = true
	if !step() {
		return historyRecord{}, false, r.it.Error()
	}
	c, err := r.current()
	return c, err == nil, err
}

// at returns the record of a stored version.
func (r *historyReader) at(rev Revision) (historyRecord, error) {
	r.seek = appendHistoryKey(r.seek[:0], rev)
	if r.it.SeekGE(r.seek) && bytes.Equal(r.it.Key(), r.seek) {
		return r.current()
	}
	if err := r.it.Error(); err != nil {
		return historyRecord{}, fmt.Errorf("read the history: %w", err)
	}
	return historyRecord{}, fmt.Errorf("%w: the history lacks the version of revision %d", ErrDamaged, rev.Main)
}

func (r *historyReader) current() (c historyRecord, err error) {
	value, err := r.it.ValueAndErr()
	if err != nil {
		return c, fmt.Errorf("read the history: %w", err)
	}
	c.rev, c.kind, c.key, err = decodeHistory(r.it.Key(), value)
	return c, err
}

// versionReader looks up versions of keys. What it returns is valid until the
// next call.
type versionReader struct {
	version
	seek []byte
}

func (v View) openVersions(ctx context.Context) (*versionReader, error) {
	it, err := v.reader.NewIterWithContext(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("read versions: %w", err)
	}
	return &versionReader{version: version{it: it, damage: v.damage}}, nil
}

// at returns what a change wrote, empty for a deletion.
func (r *versionReader) at(c historyRecord) ([]byte, error) {
	if c.kind == kindTombstone {
		return nil, nil
	}
	if err := r.find(c); err != nil {
		return nil, err
	}
	return r.raw()
}

// find moves to the version of a change.
func (r *versionReader) find(c historyRecord) error {
	r.seek = appendSuffix(appendPrefix(r.seek[:0], c.key), c.rev)
	if r.it.SeekPrefixGE(r.seek) && bytes.Equal(r.it.Key(), r.seek) {
		return nil
	}
	if err := r.it.Error(); err != nil {
		return fmt.Errorf("read a version: %w", err)
	}
	return fmt.Errorf("%w: the version that the history lists at revision %d is missing", ErrDamaged, c.rev.Main)
}

// newest returns the newest version of key at or before revision main, empty
// for a deletion, and where it was made; zero when there is none.
func (r *versionReader) newest(key []byte, main int64) (Revision, []byte, error) {
	rev, found, err := r.seekNewest(key, main)
	if !found {
		return Revision{}, nil, err
	}
	raw, err := r.raw()
	return rev, raw, err
}

// seekNewest is newest without the value.
func (r *versionReader) seekNewest(key []byte, main int64) (_ Revision, found bool, _ error) {
	r.seek = appendSuffix(appendPrefix(r.seek[:0], key), newestAt(main))
	if !r.it.SeekPrefixGE(r.seek) {
		if err := r.it.Error(); err != nil {
			return Revision{}, false, fmt.Errorf("read a version: %w", err)
		}
		return Revision{}, false, nil
	}
	k := r.it.Key()
	rev, err := decodeSuffix(k[split(k):])
	return rev, err == nil, err
}
