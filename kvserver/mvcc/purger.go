package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// purgeCommit is about how many versions are removed at once. The writes of clients wait for the
// commit.
const purgeCommit = 1000

// readChanges reads the history from where the state is, in the order of the keys, the newest change
// of a key first. It also returns the state after these changes.
func readChanges(db *pebble.DB, state purgeState, limit int, pause func()) (changes []historyRecord, next purgeState, err error) {
	history, err := db.NewIter(&pebble.IterOptions{
		LowerBound: appendHistoryKey(nil, state.next),
		UpperBound: appendHistoryKey(nil, Revision{Main: state.target + 1}),
	})
	if err != nil {
		return nil, state, err
	}
	defer func() { err = closeIter(history, err) }()
	next = state
	next.done, next.next = state.target, Revision{}
	var keys []byte
	for valid := history.First(); valid; valid = history.Next() {
		value, err := history.ValueAndErr()
		if err != nil {
			return nil, state, err
		}
		rev, kind, key, err := decodeHistory(history.Key(), value)
		if err != nil {
			return nil, state, err
		}
		if len(changes) == limit {
			next.done, next.next = state.done, rev
			break
		}
		if len(changes)%ctxCheckInterval == 0 {
			pause()
		}
		keys = append(keys, key...)
		changes = append(changes, historyRecord{rev, kind, keys[len(keys)-len(key):]})
	}
	slices.SortFunc(changes, func(a, b historyRecord) int {
		return cmp.Or(bytes.Compare(a.key, b.key), compareRevisions(b.rev, a.rev))
	})
	return changes, next, nil
}

// purger removes versions that some changes made unreadable. It commits several times. Until the last
// one, the stored state is that from before the changes: after a crash, what is left of them is
// processed again.
type purger struct {
	store       *Store
	state, next purgeState
	pause       func() // is called after every few keys

	versions *pebble.Iterator
	batch    *pebble.Batch
	removed  []Revision
	bytes    int64
	buffer   []byte
}

func (p *purger) purge(changes []historyRecord) (err error) {
	if p.versions, err = p.store.db.NewIter(nil); err != nil {
		return err
	}
	defer func() { err = closeIter(p.versions, err) }()
	p.batch = p.store.db.NewBatch()
	defer func() { err = errors.Join(err, p.batch.Close()) }()
	for steps := 1; len(changes) > 0; steps++ {
		if steps%ctxCheckInterval == 0 {
			p.pause()
		}
		n := 1
		for n < len(changes) && bytes.Equal(changes[n].key, changes[0].key) {
			n++
		}
		if err := p.purgeKey(changes[:n]); err != nil {
			return err
		}
		if changes = changes[n:]; len(changes) > 0 && len(p.removed) >= purgeCommit {
			if err := p.commit(p.state); err != nil {
				return err
			}
		}
	}
	return p.commit(p.next)
}

// purgeKey removes, for each change of a key, the version that it replaced, and the change itself if
// it is a tombstone that no read can see. The newest change comes first.
func (p *purger) purgeKey(changes []historyRecord) error {
	key := changes[0].key
	valid := p.versions.SeekPrefixGE(p.versionKey(key, changes[0].rev))
	for _, change := range changes {
		if change.kind == kindTombstone && change.rev.Main < p.state.target {
			if err := p.remove(key, change.rev, 0); err != nil {
				return err
			}
		}
		if !valid || !bytes.Equal(p.versions.Key(), p.versionKey(key, change.rev)) {
			continue
		}
		valid = p.versions.Next()
		// Versions older than the previous one were removed when that one was processed.
		if !valid || change.rev.Main <= p.state.done || change.kind == kindCreate {
			continue
		}
		k := p.versions.Key()
		previous, err := decodeSuffix(k[split(k):])
		if err != nil {
			return err
		}
		value := p.versions.LazyValue()
		if err := p.remove(key, previous, value.Len()); err != nil {
			return err
		}
	}
	return p.versions.Error()
}

func (p *purger) versionKey(key []byte, rev Revision) []byte {
	p.buffer = appendSuffix(appendPrefix(p.buffer[:0], key), rev)
	return p.buffer
}

func (p *purger) remove(key []byte, rev Revision, valueLen int) error {
	p.bytes += versionSize(key, valueLen)
	p.removed = append(p.removed, rev)
	return p.batch.Delete(p.versionKey(key, rev), nil)
}

// commit removes what was collected, with its history, and stores the state.
func (p *purger) commit(state purgeState) error {
	slices.SortFunc(p.removed, compareRevisions) // ordered keys are faster to insert
	for _, rev := range p.removed {
		p.buffer = appendHistoryKey(p.buffer[:0], rev)
		if err := p.batch.Delete(p.buffer, nil); err != nil {
			return err
		}
	}
	if p.bytes != 0 {
		if err := putTotal(p.batch, metaRemoved, p.store.removed.Load()+p.bytes); err != nil {
			return err
		}
	}
	if err := p.batch.Set(metaKey(metaPurge), state.encode(), nil); err != nil {
		return err
	}
	if err := p.store.db.Apply(p.batch, pebble.NoSync); err != nil {
		return err
	}
	p.store.removed.Add(p.bytes)
	p.store.purge = state
	p.store.purged.Store(state.done)
	p.batch.Reset()
	p.removed, p.bytes = p.removed[:0], 0
	return nil
}
