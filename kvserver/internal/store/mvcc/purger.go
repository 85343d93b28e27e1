package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// purgeCommit is about how many versions are removed at once. The writes of clients wait for the
// commit.
const purgeCommit = 1000

// readChanges reads the history from where the state is, in the order of the keys, the newest change
// of a key first. It also returns the state after these changes.
func (s *Store) readChanges(state purgeState, limit int, pause func()) (changes []historyRecord, next purgeState, err error) {
	history, err := s.db.NewIter(&pebble.IterOptions{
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
	read := 0
	for valid := history.First(); valid; valid = history.Next() {
		value, err := history.ValueAndErr()
		if err != nil {
			return nil, state, err
		}
		rev, kind, key, err := decodeHistory(history.Key(), value)
		if err != nil {
			return nil, state, err
		}
		if s.round.settled[rev] {
			continue
		}
		if read == limit {
			next.done, next.next = state.done, rev
			break
		}
		if read++; read%ctxCheckInterval == 0 {
			pause()
		}
		if kind == kindCreate { // it can replace only a deletion, which has a record of its own
			continue
		}
		keys = append(keys, key...)
		changes = append(changes, historyRecord{rev, kind, keys[len(keys)-len(key):]})
	}
	sortWithPauses(changes, pause, func(a, b historyRecord) int {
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
	previous Revision       // the newest change of the last key that was looked up
	stepping bool           // versions stands behind that key, and can go on to the next one
	found    []sizedVersion // of one key
	batch    *pebble.Batch
	removed  []Revision
	bytes    int64
	buffer   []byte
}

func (p *purger) purge(ctx context.Context, changes []historyRecord) (err error) {
	if p.versions, err = p.store.db.NewIter(&pebble.IterOptions{UpperBound: []byte{versionPrefix + 1}}); err != nil {
		return err
	}
	defer func() { err = closeIter(p.versions, err) }()
	p.batch = p.store.db.NewBatch()
	defer func() { err = errors.Join(err, p.batch.Close()) }()
	for work := 0; len(changes) > 0; work += 1 + len(p.found) { // one key can have a thousand versions
		if work >= ctxCheckInterval {
			p.pause()
			work = 0
		}
		if err := ctx.Err(); err != nil {
			return err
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

// sizedVersion has the size 0 for a tombstone.
type sizedVersion struct {
	rev  Revision
	size int
}

// purgeKey removes the versions that the changes of a key have replaced, and the tombstones that no read can see.
// The newest change comes first. The seek costs most, so it also does that for the changes of later steps:
// the further the removal is behind, the less each version costs.
func (p *purger) purgeKey(changes []historyRecord) error {
	key, newest, oldest := changes[0].key, changes[0], changes[len(changes)-1]
	if len(key) == 0 { // see replaced.bump for the empty key
		return nil
	}
	// The versions of a key go in one commit: without a later one, an earlier one would count as current.
	isNeighbour := newest.rev == p.previous.next() // as in a deleted range, or a transaction that writes many keys in order
	p.previous = newest.rev
	complete, err := p.findVersions(oldest, newestAt(p.state.target), len(changes)+purgeCommit, isNeighbour)
	if err == nil && !complete {
		_, err = p.findVersions(oldest, newest.rev, math.MaxInt, false)
	}
	if err != nil {
		return err
	}
	removed, deleted := len(p.removed), Revision{}
	for i, v := range p.found {
		unreadable := i > 0
		if v.size == 0 {
			unreadable = v.rev.Main < p.state.target
		}
		if !unreadable {
			if compareRevisions(v.rev, newest.rev) > 0 {
				p.store.round.settle(v.rev)
			}
			continue
		}
		if v.size == 0 && deleted.Main == 0 {
			deleted = v.rev
		}
		if err := p.remove(key, v.rev, v.size); err != nil {
			return err
		}
	}
	p.buffer = appendPrefix(p.buffer[:0], key)
	p.store.purgedKeys.note(p.buffer, len(p.removed)-removed, deleted)
	return nil
}

// findVersions sets found to the versions from a revision back to the one that a change has replaced, unless
// they are too many. Earlier steps have removed the older ones.
func (p *purger) findVersions(oldest historyRecord, from Revision, most int, isNeighbour bool) (complete bool, _ error) {
	p.found = p.found[:0]
	first := p.versionKey(oldest.key, from)
	prefix := first[:len(first)-suffixLen]
	for valid := p.seek(first, isNeighbour); valid && bytes.HasPrefix(p.versions.Key(), prefix); valid = p.versions.Next() {
		k := p.versions.Key()
		rev, err := decodeSuffix(k[split(k):])
		if err != nil || len(p.found) == most {
			return false, err
		}
		p.found = append(p.found, sizedVersion{rev, version{it: p.versions}.size()})
		if compareRevisions(rev, oldest.rev) < 0 {
			break
		}
	}
	return true, p.versions.Error()
}

// seek goes to a version. A step costs a fraction of a seek, but only a seek by prefix leaves out the tables that lack the key.
func (p *purger) seek(to []byte, isNeighbour bool) bool {
	const mostSteps = 4
	it, stepping := p.versions, p.stepping
	if p.stepping = isNeighbour; !isNeighbour {
		return it.SeekPrefixGE(to)
	}
	if stepping && it.Valid() && bytes.Compare(it.Key(), to) < 0 {
		for step := 0; step < mostSteps && it.Next(); step++ {
			if bytes.Compare(it.Key(), to) >= 0 {
				return true
			}
		}
	}
	return it.SeekGE(to)
}

func (p *purger) versionKey(key []byte, rev Revision) []byte {
	p.buffer = appendSuffix(appendPrefix(p.buffer[:0], key), rev)
	return p.buffer
}

func (p *purger) remove(key []byte, rev Revision, valueLen int) error {
	p.bytes += versionSize(key, valueLen)
	p.removed = append(p.removed, rev)
	stored := p.versionKey(key, rev)
	if err := p.batch.Delete(stored, nil); err != nil || valueLen < blobValue {
		return err
	}
	stored[0] = numbersPrefix
	return p.batch.Delete(stored, nil)
}

// commit removes what was collected, with its history, and stores the state.
func (p *purger) commit(state purgeState) error {
	slices.SortFunc(p.removed, compareRevisions) // ordered keys are faster to insert
	for _, rev := range p.removed {
		p.store.sumUpkeep.notePurged(rev)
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
	p.store.round.removed += len(p.removed)
	p.store.purge = state
	p.store.purged.Store(state.done)
	p.batch.Reset()
	p.removed, p.bytes = p.removed[:0], 0
	return nil
}
