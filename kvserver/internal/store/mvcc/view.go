package mvcc

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// View reads one state of a store. Every read goes through walk, whether it is a list, a compare or a deletion.
type View struct {
	reader pebble.Reader
	head   Head
	writer *Writer // set when the view looks at what a Writer has not committed yet
	store  *Store  // has the shortcuts; nil for a view that does without them
	damage *damage
	// forClient has a history merged that is mostly dead. The member's own hashes precede a removal, or read only what is new.
	forClient bool

	points *points       // nil if it opens an iterator for each read
	at     *Head         // for the points
	recent *recentValues // nil if all values are read
}

// PinnedView is a View that holds on to its state until it is closed.
type PinnedView struct {
	View
	snapshot     *pebble.Snapshot
	unstoredSums []byte // see newSums
	hashed       *spans // nil if a hash reads the whole history
}

// Close releases the view.
func (v *PinnedView) Close() error {
	if err := v.snapshot.Close(); err != nil {
		return fmt.Errorf("release a view of the database: %w", err)
	}
	return nil
}

// Head is where the store stood when the view was taken. Inside a transaction
// that has written, Current is the revision the transaction gets.
func (v View) Head() Head { return v.head }

// ctxCheckInterval is after how many keys a scan checks whether its context has
// ended.
const ctxCheckInterval = 64

// Visit calls fn with the newest version of every key in [key, end) that
// exists at the current revision, in key order, until fn returns false or an
// error. An empty end means key alone, "\x00" no upper end. The record is
// valid only during the call.
func (v View) Visit(ctx context.Context, key, end []byte, fn func(Record) (bool, error)) error {
	return v.visit(ctx, key, end, v.head.Current, fn)
}

// visit is Visit at a revision that is known to be readable.
func (v View) visit(ctx context.Context, key, end []byte, rev int64, fn func(Record) (bool, error)) error {
	return v.visitSized(ctx, key, end, rev, true, func(r Record, _ int) (bool, error) { return fn(r) })
}

// visitSized also gives the size of each whole record. Without whole, the records lack large values.
func (v View) visitSized(ctx context.Context, key, end []byte, rev int64, whole bool, fn func(Record, int) (bool, error)) error {
	records := recordReader{ctx: ctx, reader: v.reader}
	return records.close(v.walk(ctx, key, end, rev, func(found version) (bool, error) {
		r, err := records.decode(found, whole)
		if err != nil {
			return false, err
		}
		return fn(r, found.size())
	}))
}

// VisitNumbers is Visit for a caller that needs only the revisions, the version and the lease. Key
// and Value of the record may be missing.
func (v View) VisitNumbers(ctx context.Context, key, end []byte, fn func(Record) (bool, error)) error {
	if v.writer == nil || len(end) != 0 {
		return v.visitSized(ctx, key, end, v.head.Current, false, func(r Record, _ int) (bool, error) { return fn(r) })
	}
	r, size, err := v.writer.numbers(key)
	if err == nil && size > 0 {
		_, err = fn(r)
	}
	return err
}

// walk is visit that leaves it to fn to read the values.
func (v View) walk(ctx context.Context, key, end []byte, rev int64, fn func(version) (bool, error)) error {
	if len(end) != 0 {
		// A scan looks at its context only now and then, and a transaction can have thousands of short ones.
		if err := ctx.Err(); err != nil {
			return err
		}
		rows, isKept := v.keptRows(key, end, rev)
		if !isKept {
			return v.scan(ctx, key, end, rev, fn)
		}
		for _, r := range rows {
			if more, err := fn(version{record: r.raw, name: r.key}); err != nil || !more {
				return err
			}
		}
		return nil
	}
	if v.writer != nil && rev == v.head.Current {
		raw, err := v.writer.read(key)
		if err != nil || len(raw) == 0 {
			return err
		}
		_, err = fn(version{record: raw})
		return err
	}
	return v.point(ctx, key, rev, fn)
}

func (v View) point(ctx context.Context, key []byte, rev int64, fn func(version) (bool, error)) (err error) {
	taken, err := v.points.take(ctx, v.reader, v.at)
	if err != nil {
		return fmt.Errorf("read a key: %w", err)
	}
	defer func() { err = v.points.release(taken, v.at, err) }()
	it := taken.Iterator
	it.ResetStats()
	seek := appendPrefix(make([]byte, 0, prefixLen(key)+suffixLen), key)
	seek = appendSuffix(seek, newestAt(rev))
	if found := (version{it: it, damage: v.damage}); !v.purgedKeys().seek(it, seek, rev) {
		v.store.NoteRead(it, seek, appendSuffix(slices.Clip(seek[:len(seek)-suffixLen]), Revision{}))
	} else if found.size() > 0 {
		_, err = fn(v.recent.load(key, found))
	}
	return err
}

func (v View) purgedKeys() *purgedKeys {
	if v.store == nil {
		return &purgedKeys{}
	}
	return &v.store.purgedKeys
}

// scanKeys is scan for the keys alone.
func (v View) scanKeys(ctx context.Context, key, end []byte, rev int64, fn func(key []byte) (bool, error)) error {
	return v.scan(ctx, key, end, rev, func(found version) (bool, error) { return fn(found.key()) })
}

// scan visits a range. Its cost is one step per key plus one seek per key
// whose newest version is above rev; how many versions a key has does not
// matter. It does not read the gaps of the view.
func (v View) scan(ctx context.Context, key, end []byte, rev int64, fn func(version) (bool, error)) (err error) {
	lower, upper := bounds(key, end)
	pieces := v.purgedKeys().cut(piecesBetween(v.gaps(key, end, rev), lower, upper), rev)
	if len(pieces) == 0 {
		return nil
	}
	it, err := v.reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: pieces[0].lower, UpperBound: pieces[0].upper})
	if err != nil {
		return fmt.Errorf("read a range: %w", err)
	}
	found := version{it: it, damage: v.damage}
	if v.store != nil {
		found.buffers = &scanBuffers{values: &v.store.listValues}
	}
	defer func() {
		v.store.NoteRead(it, lower, upper)
		err = closeIter(it, err)
		found.buffers.release()
	}()
	for i, piece := range pieces {
		if i > 0 {
			it.SetBounds(piece.lower, piece.upper)
		}
		if more, err := piece.scan(ctx, found, rev, fn); err != nil || !more {
			return err
		}
	}
	return nil
}

// piece is a range of version keys.
type piece struct {
	lower, upper []byte
	oneKey       bool // it ends among the versions of its only key, where Pebble allows no NextPrefix
}

// gaps returns, in their order, the parts of the store that are known to have no key at a revision.
func (v View) gaps(key, end []byte, rev int64) []gap {
	const mostGrown = 1000 // comparing each with each gap would cost more than it saves
	if v.store == nil {
		return nil
	}
	gaps, counted := v.store.tally.gaps(key, end)
	var since []growth
	if rev > counted { // a Writer, or PinAll during a commit
		if v.writer == nil || len(v.writer.grown) > mostGrown {
			return nil
		}
		since = v.writer.grown
	}
	return slices.DeleteFunc(gaps, func(g gap) bool {
		return g.since > rev || slices.ContainsFunc(since, func(change growth) bool { return g.has(change.key) })
	})
}

// piecesBetween returns what is left of a range without the gaps.
func piecesBetween(gaps []gap, lower, upper []byte) (pieces []piece) {
	for _, gap := range gaps {
		from, to := bounds(gap.start, gap.end)
		if bytes.Compare(from, upper) >= 0 {
			break
		}
		if bytes.Compare(lower, from) < 0 {
			pieces = append(pieces, piece{lower: lower, upper: from})
		}
		if bytes.Compare(lower, to) < 0 {
			lower = to
		}
	}
	if bytes.Compare(lower, upper) < 0 {
		pieces = append(pieces, piece{lower: lower, upper: upper})
	}
	return pieces
}

// scan visits the piece with the iterator of found, which has its bounds. It reports whether fn wants more.
func (p piece) scan(ctx context.Context, found version, rev int64, fn func(version) (bool, error)) (more bool, err error) {
	var seek []byte
	it, steps := found.it, 0
	for valid := it.First(); valid; {
		if steps++; steps%ctxCheckInterval == 0 && ctx.Err() != nil {
			return false, fmt.Errorf("read a range: %w", ctx.Err())
		}
		k := it.Key()
		n := split(k)
		written, err := decodeSuffix(k[n:])
		if err != nil {
			return false, err
		}
		if written.Main > rev {
			// This lands on the version sought, or on the next key when there
			// is none that old.
			seek = appendSuffix(append(seek[:0], k[:n]...), newestAt(rev))
			valid = it.SeekGE(seek)
			continue
		}
		if found.size() > 0 {
			if more, err := fn(found); err != nil || !more {
				return false, err
			}
		}
		valid = !p.oneKey && it.NextPrefix()
	}
	if err := it.Error(); err != nil {
		return false, fmt.Errorf("read a range: %w", err)
	}
	return true, nil
}

// closeIter closes an iterator and keeps the first error; an iterator reports
// the failure of a step when it is closed.
func closeIter(it *pebble.Iterator, err error) error {
	if closeErr := it.Close(); closeErr != nil && err == nil {
		return fmt.Errorf("read the database: %w", closeErr)
	}
	return err
}
