package watch

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/pkg/v3/adt"
)

// group is a set of topics, found by key.
type group struct {
	keys   map[string][]*match // of a single key
	ranges adt.IntervalTree    // of []*match
}

// match collects the events of a topic.
type match struct {
	topic  *topic
	events []*mvccpb.Event
	size   int
	keys   int  // that a scan has found, before it has read their events
	paused bool // collects nothing more
}

func newGroup() *group { return &group{keys: map[string][]*match{}, ranges: adt.NewIntervalTree()} }

func (g *group) add(t *topic) *match {
	m := &match{topic: t}
	g.change(t, func(set []*match) []*match { return append(set, m) })
	return m
}

func (g *group) remove(t *topic) {
	g.change(t, func(set []*match) []*match {
		return slices.DeleteFunc(set, func(m *match) bool { return m.topic == t })
	})
}

// change replaces the set of the topics that have the same keys as t.
func (g *group) change(t *topic, with func([]*match) []*match) {
	if t.single() {
		if g.keys[t.key] = with(g.keys[t.key]); len(g.keys[t.key]) == 0 {
			delete(g.keys, t.key)
		}
		return
	}
	var set []*match
	interval := t.interval()
	if found := g.ranges.Find(interval); found != nil {
		set = found.Val.([]*match)
		g.ranges.Delete(interval)
	}
	if set = with(set); len(set) > 0 {
		g.ranges.Insert(interval, set)
	}
}

// each visits the topics that watch key.
func (g *group) each(key []byte, visit func(*match)) {
	for _, m := range g.keys[string(key)] {
		visit(m)
	}
	if g.ranges.Len() == 0 {
		return
	}
	for _, found := range g.ranges.Stab(adt.NewBytesAffinePoint(key)) {
		for _, m := range found.Val.([]*match) {
			visit(m)
		}
	}
}

// match gives every topic the events that it wants, and returns those that got their first one.
func (g *group) match(events []*mvccpb.Event) (matched []*match) {
	for _, e := range events {
		plain := e
		g.each(e.Kv.Key, func(m *match) {
			if m.paused || m.topic.drops(e) {
				return
			}
			if len(m.events) == 0 {
				matched = append(matched, m)
			}
			given := e
			if !m.topic.prevKV {
				if plain.PrevKv != nil {
					plain = &mvccpb.Event{Type: e.Type, Kv: e.Kv}
				}
				given = plain
			}
			m.events, m.size = append(m.events, given), m.size+eventSize(given)
		})
	}
	return matched
}

// take removes the collected events.
func (m *match) take() *batch {
	b := &batch{events: m.events, size: m.size}
	m.events, m.size = nil, 0
	return b
}
