package mvcc

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// aheadAfter is after how many deletions a Writer writes the next ones ahead.
	aheadAfter = 50_000
	// deleteChunk is how many keys a deletion holds in memory.
	deleteChunk = 10_000
)

// ahead has the deletions that a Writer has written to the database before its commit, to bound
// its memory. No reader sees them, because their revisions are above the head. Until the commit the
// store has formatAhead, and a failed step or the next Open removes them.
type ahead struct {
	batch          *pebble.Batch // not written yet; nil between two chunks
	bytes, records int           // as they would count in the batch of the step
	interval       int           // of the tally, for the last key
}

func (a *ahead) begun() bool { return a.records > 0 }

// deleteAhead adds a deletion to the chunk that writeAhead writes.
func (w *Writer) deleteAhead(rev Revision, key []byte) error {
	a, s := &w.ahead, w.store
	if a.batch == nil {
		a.batch = s.db.NewBatch()
		if err := putFormat(a.batch, formatAhead); err != nil {
			return err
		}
	}
	length := a.batch.Len()
	if _, err := putVersion(a.batch, rev, kindTombstone, Record{Key: key}, 0); err != nil {
		return err
	}
	name := string(key)
	if interval := s.tally.of(name); a.begun() && interval == a.interval && w.grown[len(w.grown)-1].ahead {
		w.grown[len(w.grown)-1].by--
	} else {
		w.grown, a.interval = append(w.grown, growth{key: name, by: -1, ahead: true}), interval
	}
	a.bytes += a.batch.Len() - length
	a.records += 2
	if _, changed := w.written[name]; changed {
		w.written[name] = nil
	}
	if s.rows.has(name) {
		s.rows.set(name, nil)
	}
	return s.latest.set(name, nil)
}

// writeAhead writes the chunk, so that the reads of the Writer see it.
func (w *Writer) writeAhead() error {
	batch := w.ahead.batch
	if batch == nil {
		return nil
	}
	w.ahead.batch = nil
	if err := errors.Join(w.store.db.Apply(batch, pebble.NoSync), batch.Close()); err != nil {
		return fmt.Errorf("write a part of a large deletion: %w", err)
	}
	return w.closeBefore()
}

// Abandon is Discard for a store that gets no other Writer. Undoing a large deletion takes as long
// as making it, so that is left to the next Open.
func (w *Writer) Abandon() error {
	w.ahead.records = 0
	return w.Discard()
}

// takeBack undoes what a Writer that is not committed has written ahead.
func (w *Writer) takeBack() error {
	a, s := w.ahead, w.store
	if w.ahead = (ahead{}); a.batch != nil {
		_ = a.batch.Close() // fails only for a second call
	}
	if !a.begun() {
		return nil
	}
	s.rows, s.latest = newRowCache(2*int64(s.rows.limit)), newLatest(s.latest.most)
	return removeAhead(s.db, w.begin)
}

// removeAhead removes all changes above the head. It can be repeated after a crash.
func removeAhead(db *pebble.DB, head Head) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("undo an incomplete deletion: %w", err)
		}
	}()
	history, err := db.NewIter(&pebble.IterOptions{
		LowerBound: appendHistoryKey(nil, Revision{Main: head.Current + 1}),
		UpperBound: []byte{historyPrefix + 1},
	})
	if err != nil {
		return err
	}
	defer func() { err = closeIter(history, err) }()
	batch := db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	for valid := history.First(); valid; valid = history.Next() {
		if err := removeChange(batch, history); err != nil {
			return err
		}
		if batch.Count() < 2*deleteChunk {
			continue
		}
		if err := db.Apply(batch, pebble.NoSync); err != nil {
			return err
		}
		batch.Reset()
	}
	if err := errors.Join(history.Error(), putFormat(batch, formatVersion)); err != nil {
		return err
	}
	return db.Apply(batch, pebble.NoSync)
}

// removeChange removes the history record at the iterator, and its version.
func removeChange(batch *pebble.Batch, history *pebble.Iterator) error {
	value, err := history.ValueAndErr()
	if err != nil {
		return err
	}
	rev, _, key, err := decodeHistory(history.Key(), value)
	if err != nil {
		return err
	}
	return errors.Join(batch.Delete(appendSuffix(appendPrefix(nil, key), rev), nil), batch.Delete(history.Key(), nil))
}
