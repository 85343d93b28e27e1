package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Pebble panics at a batch of 4 GiB and refuses one whose index, of some 37 bytes
// for each record, is as large. What is left is for the records that complete a
// step. Every member has to refuse the same, so do not change these.
const (
	maxStepBytes   = 4<<30 - 64<<20
	maxStepRecords = 100_000_000
)

// Writer collects transactions that become visible together, with
// Store.Commit. Each sees what the ones before it wrote.
//
// Put and Delete belong to one transaction until EndTxn; all changes of a
// transaction have the same main revision.
type Writer struct {
	batch   *pebble.Batch
	before  *pebble.Iterator // over what was committed before; opened when first needed
	store   *Store
	begin   Head // as committed
	head    Head // after the last complete transaction
	changes uint32

	bytes     int64        // more than before in use
	versions  int64        // written
	deletions int64        // of these
	compacted []compaction // in order

	// written has the newest version of every key changed here, so that the
	// next change of the key need not seek. The values lie in the batch.
	written map[string][]byte
	grown   []growth     // keys that came and went
	sums    []versionSum // of the puts
	ahead   ahead
	// The numbers do not count for the largest step, because a stored log or backup must be applied as it was before they existed.
	numberBytes, numberRecords int

	record    *recorder   // nil unless Record was called
	onLease   LeaseChange // nil unless OnLease was called
	onWritten func(Written)

	// The last result of before. A transaction compares, reads and writes the
	// same key.
	lastKey []byte
	lastRaw []byte
	hasLast bool
	seek    []byte
	scratch [hashedRevisionLen]byte
}

// NewWriter begins a step. It must end with Store.Commit or Discard.
func (s *Store) NewWriter() *Writer {
	head := s.Head()
	return &Writer{
		batch:   s.db.NewIndexedBatch(),
		store:   s,
		begin:   head,
		head:    head,
		written: make(map[string][]byte),
	}
}

// LeaseChange is told that the lease of key changed; before or after is 0 when
// the key had or has none. It may write to the Batch. The key is valid only
// during the call.
type LeaseChange func(key []byte, before, after int64) error

// OnLease has fn told of every lease that a change gives to or takes from a
// key. Its errors end the change.
func (w *Writer) OnLease(fn LeaseChange) { w.onLease = fn }

// Record has the events of what is written from now on collected, for those
// who watch the present. Without it they cost nothing.
func (w *Writer) Record() { w.record = &recorder{} }

// RecordLazily is Record at a bounded cost. An event has its previous version only if that needed no
// read; Store.AddPrevious adds the others. The events of a very large step are dropped.
func (w *Writer) RecordLazily() { w.record = &recorder{lazy: true, recent: w.store.recent} }

// EventsDropped reports whether the events of the step have to be read from the history.
func (w *Writer) EventsDropped() bool { return w.record != nil && w.record.dropped }

// Events returns what was recorded, in order, as Store.Events would return it
// with the previous versions; all events of a revision follow each other.
func (w *Writer) Events() []*mvccpb.Event {
	if w.record == nil {
		return nil
	}
	return w.record.events
}

// Batch is where the owner of the store adds keys of its own to the step.
func (w *Writer) Batch() *pebble.Batch { return w.batch }

// View reads what is committed and, on top of it, what was written here. It
// is good until the next Put, Delete or EndTxn.
func (w *Writer) View() View {
	head := w.head
	if w.changes > 0 {
		head.Current++
	}
	view := w.store.view(w.batch, head)
	view.writer = w
	return view
}

// EndTxn completes a transaction and returns the revision the store is at
// after it. A transaction that changed nothing takes no revision.
func (w *Writer) EndTxn() int64 {
	if w.changes > 0 {
		w.head.Current++
		w.changes = 0
	}
	return w.head.Current
}

// Put writes a version of key.
func (w *Writer) Put(key, value []byte, lease int64) error {
	rev := w.nextRevision()
	record := Record{
		Key:            key,
		Value:          value,
		CreateRevision: rev.Main,
		ModRevision:    rev.Main,
		Version:        1,
		Lease:          lease,
	}
	kind := byte(kindCreate)
	previous, previousSize, err := w.previous(key)
	if err != nil {
		return err
	}
	exists := previousSize > 0
	if exists {
		record.CreateRevision = previous.CreateRevision
		record.Version = previous.Version + 1
		kind = kindUpdate
	}
	if w.record != nil {
		w.record.put(record, previous)
	}
	if err := w.write(rev, kind, record); err != nil {
		return err
	}
	size := record.size()
	w.tell(Written{Key: key, Bytes: versionSize(key, size), Created: !exists, Enlarged: int64(size - previousSize)})
	return w.leaseChanged(key, previous.Lease, lease)
}

// Delete removes the keys in [key, end), with the meaning of an end that
// View.Visit has, and returns how many there were. When previous is not nil it
// is called with what is removed, in key order.
func (w *Writer) Delete(ctx context.Context, key, end []byte, previous func(Record)) (int64, error) {
	var deleted int64
	for {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		chunk, next, err := w.findDeleted(ctx, key, end, previous)
		if err != nil {
			return 0, err
		}
		for _, k := range chunk {
			if err := w.write(w.nextRevision(), kindTombstone, Record{Key: k.key}); err != nil {
				return 0, err
			}
			w.tell(Written{Key: k.key, Bytes: versionSize(k.key, 0), Deleted: versionSize(k.key, k.size)})
			if err := w.leaseChanged(k.key, k.lease, 0); err != nil {
				return 0, err
			}
		}
		deleted += int64(len(chunk))
		if err := w.writeAhead(); err != nil || next == nil {
			return deleted, err
		}
		key = next
	}
}

type leasedKey struct {
	key   []byte
	lease int64
	size  int
}

// findDeleted returns the first keys of a deletion, and the key after them if there is one.
func (w *Writer) findDeleted(ctx context.Context, key, end []byte, previous func(Record)) (chunk []leasedKey, next []byte, err error) {
	rev, size := w.nextRevision().Main, int(min(deleteChunk, w.store.aheadAfter))
	view, whole := w.View(), previous != nil || w.record != nil && !w.record.lazy
	err = view.visitSized(ctx, key, end, view.head.Current, whole, func(r Record, bytesOfRecord int) (bool, error) {
		if len(chunk) == size {
			next = bytes.Clone(r.Key)
			return false, nil
		}
		chunk = append(chunk, leasedKey{key: bytes.Clone(r.Key), lease: r.Lease, size: bytesOfRecord})
		if previous != nil {
			previous(r)
		}
		if w.record != nil {
			w.record.remove(rev, r, bytesOfRecord)
		}
		return true, nil
	})
	return chunk, next, err
}

func (w *Writer) leaseChanged(key []byte, before, after int64) error {
	if before == after || w.onLease == nil {
		return nil
	}
	return w.onLease(key, before, after)
}

// Compact makes rev the lowest readable revision. The versions that nobody
// can read any more are removed by Store.ScrubStep. It must not be called
// inside a transaction.
func (w *Writer) Compact(rev int64) error {
	if rev <= w.head.Compacted {
		return ErrCompacted
	}
	if rev > w.head.Current {
		return ErrFutureRev
	}
	w.compacted = append(w.compacted, compaction{rev: rev, before: w.head.Compacted})
	w.head.Compacted = rev
	return nil
}

// Discard releases the writer; what it wrote and did not commit is gone.
func (w *Writer) Discard() error {
	err := errors.Join(w.closeBefore(), w.takeBack())
	if w.batch != nil {
		err = errors.Join(err, w.batch.Close())
		w.batch = nil
	}
	return err
}

func (w *Writer) closeBefore() error {
	it := w.before
	if w.before, w.hasLast = nil, false; it == nil {
		return nil
	}
	return closeIter(it, nil)
}

// finish completes the batch.
func (w *Writer) finish() (Head, error) {
	if w.changes > 0 {
		return Head{}, errors.New("commit to the database: the last transaction was not ended")
	}
	if w.ahead.begun() {
		if err := putFormat(w.batch, formatVersion); err != nil {
			return Head{}, err
		}
	}
	if w.bytes != 0 {
		if err := putTotal(w.batch, metaWritten, w.store.written.Load()+w.bytes); err != nil {
			return Head{}, err
		}
	}
	if w.head == w.begin {
		return w.head, nil
	}
	if err := w.batch.Set(metaKey(metaHead), w.head.encode(), nil); err != nil {
		return Head{}, fmt.Errorf("write the database's head: %w", err)
	}
	return w.head, putNumbered(w.batch, w.head)
}

func (w *Writer) nextRevision() Revision {
	return Revision{Main: w.head.Current + 1, Sub: w.changes}
}

// write adds one version and its history record to the step.
func (w *Writer) write(rev Revision, kind byte, record Record) error {
	size := 0
	if kind != kindTombstone {
		size = record.size()
	}
	stored := versionSize(record.Key, size)
	stepBytes := w.batch.Len() + w.ahead.bytes - w.numberBytes
	stepRecords := int(w.batch.Count()) + w.ahead.records - w.numberRecords
	if stepBytes+int(stored) > w.store.stepBytes || stepRecords >= maxStepRecords {
		return ErrTooLarge
	}
	w.bytes += stored
	w.versions++
	w.changes++
	if kind == kindTombstone {
		if w.deletions++; w.deletions > w.store.aheadAfter {
			w.record.limit()
			return w.deleteAhead(rev, record.Key)
		}
	}
	raw, err := putVersion(w.batch, rev, kind, record, size)
	if err != nil {
		return err
	}
	if before := w.batch.Len(); size >= blobValue {
		if err := putNumbers(w.batch, rev, record); err != nil {
			return err
		}
		w.numberBytes += w.batch.Len() - before
		w.numberRecords++
	}
	name := string(record.Key)
	w.written[name] = raw
	switch kind {
	case kindCreate:
		w.store.filter.add(record.Key)
		w.grown = append(w.grown, growth{key: name, by: +1})
	case kindTombstone:
		w.grown = append(w.grown, growth{key: name, by: -1})
	}
	if kind != kindTombstone {
		w.sums = append(w.sums, sumOf(&w.scratch, rev, raw))
	}
	return nil
}

// putVersion adds a version of the given size and its history record to a batch, and returns the
// encoded record there.
func putVersion(batch *pebble.Batch, rev Revision, kind byte, record Record, size int) (raw []byte, err error) {
	op := batch.SetDeferred(prefixLen(record.Key)+suffixLen, size)
	appendSuffix(appendPrefix(op.Key[:0], record.Key), rev)
	if kind != kindTombstone {
		record.append(op.Value[:0])
	}
	raw = op.Value
	if err := op.Finish(); err != nil {
		return nil, fmt.Errorf("write a version: %w", err)
	}

	op = batch.SetDeferred(1+suffixLen, 1+len(record.Key))
	appendHistoryKey(op.Key[:0], rev)
	op.Value[0] = kind
	copy(op.Value[1:], record.Key)
	if err := op.Finish(); err != nil {
		return nil, fmt.Errorf("write a history record: %w", err)
	}
	return raw, nil
}

// previous returns the newest version of a key for the next one. It has key and value only if the
// events need them.
func (w *Writer) previous(key []byte) (r Record, size int, err error) {
	if w.record == nil || w.record.lazy && !w.store.rows.has(string(key)) {
		return w.numbers(key)
	}
	return w.decodeNewest(key)
}

// numbers returns the newest version of a key, without key and value if that saves a read.
// size is that of the whole version, and 0 if the key does not exist.
func (w *Writer) numbers(key []byte) (r Record, size int, err error) {
	if _, changed := w.written[string(key)]; !changed {
		if r, size, ok := w.store.latest.get(key); ok {
			return r, size, nil
		}
		if r, size, err := w.storedNumbers(key); size > 0 || err != nil {
			return r, size, err
		}
	}
	return w.decodeNewest(key)
}

// storedNumbers returns the size 0 unless it has saved the read of a large value, as after a restart. Otherwise
// stored has the key next.
func (w *Writer) storedNumbers(key []byte) (r Record, size int, err error) {
	if w.hasLast && bytes.Equal(w.lastKey, key) || w.store.rows.has(string(key)) {
		return Record{}, 0, nil
	}
	found, err := w.seekStored(key)
	if err != nil {
		return Record{}, 0, err
	}
	if size = found.size(); size >= blobValue {
		w.seek = appendNumbersKey(w.seek[:0], found.it.Key())
		numbers, closer, err := w.store.db.Get(w.seek)
		if err == nil {
			r, err = decodeRecord(numbers)
			w.store.latest.remember(string(key), r, size) // a put follows its compare
			return r, size, errors.Join(err, closer.Close())
		}
		if !errors.Is(err, pebble.ErrNotFound) {
			return Record{}, 0, fmt.Errorf("read the numbers of a version: %w", err)
		}
	}
	_, err = w.keepLast(key, found)
	return Record{}, 0, err
}

func (w *Writer) decodeNewest(key []byte) (r Record, size int, err error) {
	raw, err := w.newest(key)
	if err != nil {
		return Record{}, 0, err
	}
	r, err = decodeRecord(raw)
	return r, len(raw), err
}

// newest returns the encoded newest version of key, empty when there is none.
// It is valid until the next call.
func (w *Writer) newest(key []byte) ([]byte, error) {
	if raw, ok := w.written[string(key)]; ok {
		return raw, nil
	}
	if raw, ok := w.store.rows.get(key); ok {
		return raw, nil
	}
	return w.stored(key)
}

// read is newest for a key that is likely to be read again.
func (w *Writer) read(key []byte) ([]byte, error) {
	raw, err := w.newest(key)
	if _, changed := w.written[string(key)]; err == nil && !changed && !w.store.rows.has(string(key)) {
		w.store.rows.set(string(key), raw)
	}
	return raw, err
}

// stored is newest in what was committed before.
func (w *Writer) stored(key []byte) ([]byte, error) {
	if w.hasLast && bytes.Equal(w.lastKey, key) {
		return w.lastRaw, nil
	}
	found, err := w.seekStored(key)
	if err != nil {
		return nil, err
	}
	return w.keepLast(key, found)
}

// seekStored returns the newest committed version of a key; its size is 0 if there is none.
func (w *Writer) seekStored(key []byte) (found version, err error) {
	if w.hasLast = false; w.store.filter.lacks(key) {
		return version{}, nil
	}
	if w.before == nil {
		if w.before, err = w.store.db.NewIter(&pebble.IterOptions{UseL6Filters: true}); err != nil {
			return version{}, fmt.Errorf("look up a key: %w", err)
		}
	}
	w.seek = appendPrefix(w.seek[:0], key)
	if w.store.purgedKeys.seek(w.before, w.seek, w.begin.Current) {
		return version{it: w.before, damage: &w.store.files.damage}, nil
	}
	if err := w.before.Error(); err != nil {
		return version{}, fmt.Errorf("look up a key: %w", err)
	}
	return version{}, nil
}

func (w *Writer) keepLast(key []byte, found version) ([]byte, error) {
	raw, err := found.raw()
	w.lastKey, w.lastRaw, w.hasLast = append(w.lastKey[:0], key...), raw, err == nil
	return raw, err
}
