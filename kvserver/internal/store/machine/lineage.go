package machine

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/report/lineage"
)

// A store that a release before 0.3.0 has written to lacks these keys, or has outdated ones. On disk: do not
// change.
const (
	pastKey     = "s/lineage/past" // lineage.Lineage without the newest term
	tipKey      = "s/lineage/tip"  // lineage.Lineage of the newest term alone
	replacesKey = "s/replaces"     // cluster IDs: 8 bytes each
)

// Lineage identifies the entries that have been applied.
func (m *Machine) Lineage() lineage.Lineage { return m.state.Load().lineage.Lineage() }

// Lineage identifies the entries that are in the image.
func (i *Image) Lineage() lineage.Lineage { return i.state.lineage.Lineage() }

// Replaces returns the IDs of the clusters that this cluster has replaced by a restore. The
// caller must not change them.
func (m *Machine) Replaces() []uint64 { return m.state.Load().replaces }

// SetReplaces sets what Replaces returns. It is for a new store, before Membership.Seed, which
// makes it durable.
func (m *Machine) SetReplaces(clusters []uint64) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	g, err := m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	var value []byte
	for _, id := range clusters {
		value = binary.BigEndian.AppendUint64(value, id)
	}
	w := g.store.NewWriter()
	if err := w.Batch().Set([]byte(replacesKey), value, nil); err != nil {
		return errors.Join(fmt.Errorf("write the replaced clusters: %w", err), w.Discard())
	}
	if err := g.store.Commit(w); err != nil {
		return fmt.Errorf("write the replaced clusters: %w", err)
	}
	next := *m.state.Load()
	next.replaces = clusters
	m.state.Store(&next)
	return nil
}

// loadLineage needs the position of the state, and the revision of the store.
func (s *state) loadLineage(r pebble.Reader, revision int64) error {
	past, err := getLineage(r, pastKey)
	if err != nil {
		return err
	}
	tip, err := getLineage(r, tipKey)
	if err != nil {
		return err
	}
	s.lineage = lineage.Tracker{Past: past, Tip: tip.Tip()}
	if s.lineage.Tip.Last != s.Index {
		s.lineage.Skip(s.Index, s.Term, revision)
		s.pastUnsaved = true
	}
	replaces, err := get(r, replacesKey)
	for ; len(replaces) >= 8; replaces = replaces[8:] {
		s.replaces = append(s.replaces, binary.BigEndian.Uint64(replaces))
	}
	return err
}

func getLineage(r pebble.Reader, key string) (lineage.Lineage, error) {
	value, err := get(r, key)
	if err != nil || value == nil {
		return lineage.Lineage{}, err
	}
	l, err := lineage.Decode(value)
	if err != nil {
		return l, fmt.Errorf("read %s: %w", key, err)
	}
	return l, nil
}

// putLineage writes the newest term, and the earlier ones only when they have changed.
func (s *state) putLineage(batch *pebble.Batch) error {
	err := batch.Set([]byte(tipKey), lineage.Lineage{Terms: []lineage.Term{s.lineage.Tip}}.Encode(), nil)
	if err == nil && s.pastUnsaved {
		err, s.pastUnsaved = batch.Set([]byte(pastKey), s.lineage.Past.Encode(), nil), false
	}
	if err != nil {
		return fmt.Errorf("write the lineage: %w", err)
	}
	return nil
}

// track notes an entry in the lineage before it is applied.
func (s *state) track(e Entry) {
	content := e.Payload
	if e.Configuration != nil {
		content = e.Configuration
	}
	s.pastUnsaved = s.pastUnsaved || e.Term != s.lineage.Tip.Number
	s.lineage.Apply(e.Index, e.Term, content)
}
