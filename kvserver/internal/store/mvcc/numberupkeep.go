package mvcc

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// metaNumbered has the current revision of the last commit that kept the numbers. Earlier releases do not update it.
	metaNumbered = "numbered" // int64
	// metaNumbering has the version key at which NumberStep continues. It is missing when nothing is left to do.
	metaNumbering = "numbering"
	// A step of the numbering ends after so many records, or bytes of values.
	numberRecords, numberBytes = 4096, 1 << 20
)

func putNumbered(batch *pebble.Batch, head Head) error {
	if err := batch.Set(metaKey(metaNumbered), binary.BigEndian.AppendUint64(nil, uint64(head.Current)), nil); err != nil {
		return fmt.Errorf("write the database's head: %w", err)
	}
	return nil
}

// loadNumbering begins the numbering again if an earlier release has written to the store.
func (s *Store) loadNumbering(head Head) error {
	if s.readOnly || head.Current == 1 {
		return nil
	}
	numbered, err := readMeta(s.db, metaNumbered, 8)
	if err != nil {
		return err
	}
	if numbered == nil || int64(binary.BigEndian.Uint64(numbered)) != head.Current {
		s.numbering = []byte{versionPrefix}
		batch := s.db.NewBatch()
		return errors.Join(batch.Set(metaKey(metaNumbering), s.numbering, nil), putNumbered(batch, head),
			s.db.Apply(batch, pebble.NoSync), batch.Close())
	}
	next, closer, err := s.db.Get(metaKey(metaNumbering))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the progress of the numbering: %w", err)
	}
	s.numbering = bytes.Clone(next)
	return closer.Close()
}

// NumberStep does some milliseconds of the work that makes lists of keys fast in a store which an earlier release
// has written to. It stores its progress, and must not run beside ScrubStep.
func (s *Store) NumberStep(ctx context.Context) (done bool, err error) {
	if len(s.numbering) == 0 {
		return true, nil
	}
	view, batch := s.Pin(), s.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close(), view.Close()) }()
	next, err := view.matchNumbers(ctx, s.numbering, batch)
	switch {
	case err != nil:
	case len(next) == 0:
		err = batch.Delete(metaKey(metaNumbering), nil)
	default:
		err = batch.Set(metaKey(metaNumbering), next, nil)
	}
	if err == nil {
		err = s.db.Apply(batch, pebble.NoSync)
	}
	if err != nil {
		return false, fmt.Errorf("complete the numbers of large values: %w", err)
	}
	s.numbering = next
	return len(next) == 0, nil
}

// matchNumbers walks the versions beside the numbers. It adds the missing numbers, and deletes those whose
// version an earlier release has removed. It returns where to continue, or nil at the end.
func (v *PinnedView) matchNumbers(ctx context.Context, from []byte, batch *pebble.Batch) (next []byte, err error) {
	versions, err := openPrefix(ctx, v.reader, versionPrefix)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeIter(versions, err) }()
	numbers, err := openPrefix(ctx, v.reader, numbersPrefix)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeIter(numbers, err) }()
	// Without an end, each step would walk over the deleted numbers of all later steps.
	versions.SeekGE(from)
	for i := 0; i < numberRecords && versions.Valid(); i++ {
		versions.Next()
	}
	if versions.Valid() {
		numbers.SetBounds([]byte{numbersPrefix}, appendNumbersKey(nil, versions.Key()))
	}
	versions.SeekGE(from)
	numbers.SeekGE(appendNumbersKey(nil, from))
	for records, read := 0, 0; err == nil && (versions.Valid() || numbers.Valid()); records++ {
		order, first := firstOf(versions, numbers)
		if records == numberRecords || read >= numberBytes {
			return append([]byte{versionPrefix}, first[1:]...), nil
		}
		switch found := (version{it: versions, damage: v.damage}); {
		case order > 0:
			err = batch.Delete(first, nil)
		case order < 0 && found.size() >= blobValue:
			read += found.size()
			err = addNumbers(batch, found)
		}
		if order <= 0 {
			versions.Next()
		}
		if order >= 0 {
			numbers.Next()
		}
	}
	return nil, err
}

// firstOf compares the positions of two iterators without the first byte of their keys, and returns the lower key.
func firstOf(versions, numbers *pebble.Iterator) (order int, key []byte) {
	switch {
	case !numbers.Valid():
		order = -1
	case !versions.Valid():
		order = +1
	default:
		order = bytes.Compare(versions.Key()[1:], numbers.Key()[1:])
	}
	if order > 0 {
		return order, numbers.Key()
	}
	return order, versions.Key()
}

func addNumbers(batch *pebble.Batch, found version) error {
	raw, err := found.raw()
	if err != nil {
		return err
	}
	record, err := decodeRecord(raw)
	if err != nil {
		return err
	}
	return batch.Set(appendNumbersKey(nil, found.it.Key()), record.numbers().append(nil), nil)
}
