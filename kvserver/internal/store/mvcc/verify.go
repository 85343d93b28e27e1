package mvcc

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	metaVerify = "verify" // verifyState
	// A step of the verification ends after so many records, or bytes of values.
	verifyRecords, verifyBytes = 256, 1 << 20
)

// verifyState is the progress of the verification. A pass reads the history up to the revision last
// with its values, and then the keys of all versions.
type verifyState struct {
	ended int64 // of the last pass, in seconds since 1970; 0 for none
	last  int64
	next  []byte // the next key of Pebble; empty between two passes
}

func (s verifyState) encode() []byte {
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(s.ended)), uint64(s.last)), s.next...)
}

func readVerifyState(r pebble.Reader) (verifyState, error) {
	b, closer, err := r.Get(metaKey(metaVerify))
	if errors.Is(err, pebble.ErrNotFound) {
		return verifyState{}, nil
	}
	if err != nil {
		return verifyState{}, fmt.Errorf("read the progress of the verification: %w", err)
	}
	if len(b) < 16 {
		return verifyState{}, closer.Close()
	}
	state := verifyState{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:])), bytes.Clone(b[16:])}
	return state, closer.Close()
}

// Verified returns the time of the last step that has ended a pass of VerifyStep, or the zero time.
func (s *Store) Verified() time.Time {
	if ended := s.verified.Load(); ended != 0 {
		return time.Unix(ended, 0)
	}
	return time.Time{}
}

// VerifyStep does some milliseconds of a pass that finds what the hash cannot: a value that differs from its sum or its numbers,
// and versions and history that contradict each other. The error is ErrDamaged for those, and the next
// step repeats that part. The progress is stored. It is for one goroutine at a time.
func (s *Store) VerifyStep(ctx context.Context, now time.Time) (done bool, err error) {
	view := s.Pin()
	defer func() { err = errors.Join(err, view.Close()) }()
	state, err := readVerifyState(view.reader)
	if err != nil {
		return false, err
	}
	if len(state.next) == 0 {
		state.last, state.next = view.head.Current, []byte{historyPrefix}
	}
	step := view.verifyKeys
	if state.next[0] == historyPrefix {
		step = view.verifyValues
	}
	if state.next, err = step(ctx, state); err != nil {
		return false, err
	}
	if done = len(state.next) == 0; done {
		state.ended = now.Unix()
	}
	if err := s.db.Set(metaKey(metaVerify), state.encode(), pebble.NoSync); err != nil {
		return false, fmt.Errorf("write the progress of the verification: %w", err)
	}
	s.verified.Store(state.ended)
	return done, nil
}

func (v *PinnedView) verifyValues(ctx context.Context, state verifyState) (next []byte, err error) {
	sums, err := v.openSums(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = sums.close(err) }()
	history, err := v.openHistory(ctx, 1, state.last)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeIter(history.it, err) }()
	numbers := recordReader{ctx: ctx, reader: v.reader}
	defer func() { err = numbers.close(err) }()
	records, read := 0, 0
	for valid := history.it.SeekGE(state.next); valid; valid = history.it.Next() {
		if records++; records > verifyRecords || read >= verifyBytes {
			return bytes.Clone(history.it.Key()), nil
		}
		c, err := history.current()
		if err == nil {
			err = sums.versions.find(c)
		}
		if err != nil {
			return nil, err
		}
		raw, err := sums.versions.raw()
		if err == nil {
			err = numbers.check(sums.versions.seek, raw)
		}
		if err != nil {
			return nil, err
		}
		read += len(raw)
		sum, found, err := sums.find(c.rev)
		if found {
			err = sum.check(&sums.scratch, c.key, raw)
		}
		if err != nil {
			return nil, err
		}
	}
	return []byte{versionPrefix}, nil
}

func (v *PinnedView) verifyKeys(ctx context.Context, state verifyState) (next []byte, err error) {
	it, err := v.reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: state.next, UpperBound: []byte{versionPrefix + 1}})
	if err != nil {
		return nil, fmt.Errorf("read versions: %w", err)
	}
	defer func() { err = closeIter(it, err) }()
	history, err := v.openHistory(ctx, 1, state.last)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeIter(history.it, err) }()
	for records, valid := 0, it.First(); valid; valid = it.Next() {
		if records++; records > verifyRecords {
			return bytes.Clone(it.Key()), nil
		}
		rev, err := decodeSuffix(it.Key()[split(it.Key()):])
		if err != nil {
			return nil, err
		}
		if rev.Main > state.last {
			continue
		}
		c, err := history.at(rev)
		if err != nil {
			return nil, err
		}
		stored := version{it: it}
		if key := stored.key(); !bytes.Equal(key, c.key) || len(key) > 0 && (stored.size() == 0) != (c.kind == kindTombstone) {
			return nil, fmt.Errorf("%w: the version of the key %q at revision %d contradicts the history", ErrDamaged, key, rev.Main)
		}
	}
	return nil, nil
}
