package snapshotstore

import (
	"errors"
	"fmt"
	"time"
)

var errStaged = errors.New("an earlier snapshot waits for its installation")

// Sink receives a snapshot, or records one that was taken here.
type Sink struct {
	store   *Store
	record  snapshotRecord
	partial *partial // from the first Write on
	refusal error    // of the first Write
}

// SetApplied records what the state machine had applied when the snapshot was taken here.
func (k *Sink) SetApplied(index uint64) { k.record.Applied = index }

// ID implements raft.SnapshotSink.
func (k *Sink) ID() string { return k.record.meta().ID }

// Write implements raft.SnapshotSink.
func (k *Sink) Write(p []byte) (int, error) {
	if k.partial == nil && k.refusal == nil {
		k.partial, k.refusal = k.begin()
	}
	if k.refusal != nil {
		return 0, k.refusal
	}
	n, err := k.partial.unpacker.Write(p)
	k.partial.bytes.Add(int64(n))
	return n, err
}

func (k *Sink) begin() (*partial, error) {
	k.store.mu.Lock()
	staged := k.store.current != nil && k.store.current.Staged
	k.store.mu.Unlock()
	if staged { // the record promises the next start that the directory has all of that snapshot
		return nil, errStaged
	}
	return k.store.incoming.begin(k.ID())
}

// Close implements raft.SnapshotSink.
func (k *Sink) Close() error {
	if k.refusal != nil {
		return k.refusal
	}
	if k.partial != nil {
		if err := k.store.incoming.complete(k.partial); err != nil {
			return fmt.Errorf("unpack the received snapshot: %w", err)
		}
		if k.store.OnReceive != nil {
			k.store.OnReceive(time.Since(k.partial.began))
		}
		k.record.Staged = true
		k.record.Applied = k.record.Index
	}
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	// raft takes snapshots beside its main loop, which may have received a
	// newer one meanwhile.
	if now := k.store.current; k.partial == nil && now != nil && (now.Staged || now.Index > k.record.Index) {
		return fmt.Errorf("snapshot at index %d: %w at index %d", k.record.Index, errOutdated, now.Index)
	}
	return k.store.recordLocked(k.record)
}

// Cancel implements raft.SnapshotSink. What has arrived is kept if its sender can continue it.
func (k *Sink) Cancel() error {
	if k.partial == nil {
		return nil
	}
	return k.store.incoming.interrupt(k.partial)
}
