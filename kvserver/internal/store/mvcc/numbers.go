package mvcc

import (
	"bytes"
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// A version with a large value has its numbers in a second record, so that choosing keys reads no blob file.
// No result depends on that record: without it, the value is read.

// appendNumbersKey appends the key of the numbers of the version with this key.
func appendNumbersKey(dst, versionKey []byte) []byte {
	return append(append(dst, numbersPrefix), versionKey[1:]...)
}

// numbers returns the record without key and value.
func (r Record) numbers() Record {
	r.Key, r.Value = nil, nil
	return r
}

// putNumbers adds the numbers of a large version to a batch.
func putNumbers(batch *pebble.Batch, rev Revision, record Record) error {
	numbers := record.numbers()
	op := batch.SetDeferred(prefixLen(record.Key)+suffixLen, numbers.size())
	appendSuffix(appendPrefix(op.Key[:0], record.Key), rev)
	op.Key[0] = numbersPrefix
	numbers.append(op.Value[:0])
	if err := op.Finish(); err != nil {
		return fmt.Errorf("write the numbers of a version: %w", err)
	}
	return nil
}

// recordReader returns the records of versions, with or without their values. It must be closed.
type recordReader struct {
	ctx      context.Context
	reader   pebble.Reader
	keysOnly bool

	numbers             *pebble.Iterator // opened for the first large value
	seek, limit, buffer []byte
}

// of returns an encoded record, which is valid until the next call. It is fastest for ascending keys.
func (r *recordReader) of(found version) ([]byte, error) {
	if !r.keysOnly {
		return found.raw()
	}
	if found.it != nil && found.size() >= blobValue {
		numbers, ok, err := r.stored(found.it.Key())
		if ok || err != nil {
			r.buffer = append(appendBytes(r.buffer[:0], fieldKey, found.key()), numbers...)
			return r.buffer, err
		}
	}
	record, err := r.decode(found, true)
	record.Value = nil
	r.buffer = record.append(r.buffer[:0])
	return r.buffer, err
}

// decode returns a record, which is valid until the next call. Unless it is to be whole, it lacks a large value.
func (r *recordReader) decode(found version, whole bool) (Record, error) {
	leavesOut := !whole && found.size() >= blobValue
	if leavesOut && found.it != nil {
		if numbers, ok, err := r.stored(found.it.Key()); err != nil {
			return Record{}, err
		} else if ok {
			record, err := decodeRecord(numbers)
			record.Key = found.key()
			return record, err
		}
	}
	raw, err := found.raw()
	if err != nil {
		return Record{}, err
	}
	record, err := decodeRecord(raw)
	if leavesOut {
		record.Value = nil
	}
	return record, err
}

// stored returns the encoded numbers of a version, if the store has them.
func (r *recordReader) stored(versionKey []byte) (numbers []byte, ok bool, err error) {
	if r.numbers == nil {
		if r.numbers, err = openPrefix(r.ctx, r.reader, numbersPrefix); err != nil {
			return nil, false, err
		}
	}
	r.seek = appendNumbersKey(r.seek[:0], versionKey)
	// The removal of an earlier release's versions leaves deletions without records between them.
	// Without a limit, the search for each missing record would walk over all of those.
	r.limit = appendSuffix(append(r.limit[:0], r.seek[:split(r.seek)]...), Revision{})
	ok = r.stepTo() || r.numbers.SeekGEWithLimit(r.seek, r.limit) == pebble.IterValid && bytes.Equal(r.numbers.Key(), r.seek)
	if err = r.numbers.Error(); ok {
		numbers, err = r.numbers.ValueAndErr()
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the numbers of a version: %w", err)
	}
	return numbers, ok, nil
}

// stepTo reports whether a few steps have led to the record that is sought. In a list, only the old versions of
// the previous key lie in between.
func (r *recordReader) stepTo() bool {
	const mostSteps = 4 // take about as long as a seek
	if !r.numbers.Valid() {
		return false
	}
	for range mostSteps {
		if r.numbers.NextWithLimit(r.limit) != pebble.IterValid {
			return false
		}
		if order := bytes.Compare(r.numbers.Key(), r.seek); order >= 0 {
			return order == 0
		}
	}
	return false
}

// check returns ErrDamaged if the stored numbers of a version are not those of its record.
func (r *recordReader) check(versionKey, raw []byte) error {
	if len(raw) < blobValue {
		return nil
	}
	numbers, ok, err := r.stored(versionKey)
	if !ok {
		return err
	}
	record, err := decodeRecord(raw)
	if r.buffer = record.numbers().append(r.buffer[:0]); err == nil && !bytes.Equal(numbers, r.buffer) {
		return fmt.Errorf("%w: the numbers of the key %q at revision %d contradict its value", ErrDamaged, record.Key, record.ModRevision)
	}
	return err
}

func (r *recordReader) close(err error) error {
	if r.numbers == nil {
		return err
	}
	return closeIter(r.numbers, err)
}

func openPrefix(ctx context.Context, reader pebble.Reader, prefix byte) (*pebble.Iterator, error) {
	it, err := reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: []byte{prefix}, UpperBound: []byte{prefix + 1}})
	if err != nil {
		return nil, fmt.Errorf("read the database: %w", err)
	}
	return it, nil
}
