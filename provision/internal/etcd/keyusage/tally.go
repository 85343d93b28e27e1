package keyusage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/provision/base/keyname"
)

// These bound the memory for stores in which every key is a group of its own, or is written.
const (
	mostGroups  = 50_000
	mostWritten = 100_000
)

type sum struct {
	Figures
	writes int64
}

type groups map[keyname.Name]*sum

// of returns the sum of a group. With too many groups it first gives up namespaces, then resources.
func (g groups) of(name keyname.Name) *sum {
	if found := g[name]; found != nil {
		return found
	}
	if len(g) >= mostGroups {
		name.Namespace = tooMany
		if name.Resource == "" || g[name] == nil && len(g) >= 2*mostGroups {
			name = keyname.Name{Prefix: tooMany}
		}
	}
	if g[name] == nil {
		g[name] = &sum{}
	}
	return g[name]
}

// sizes adds up the keys of one state of a store.
type sizes struct {
	Options
	time               time.Time
	revision           int64
	compacted          int64 // known only of a file
	groups             groups
	largest, rewritten ranking
	notes              []string
}

func newSizes(o Options) *sizes {
	return &sizes{
		Options: o, groups: groups{}, notes: []string{},
		largest: ranking{length: o.Keys, compare: func(a, b Key) int { return cmp.Compare(b.LiveBytes+b.OldBytes, a.LiveBytes+a.OldBytes) }},
		rewritten: ranking{length: o.Keys, compare: func(a, b Key) int {
			return cmp.Or(cmp.Compare(b.OldVersions, a.OldVersions), cmp.Compare(b.Version, a.Version))
		}},
	}
}

// add is called once for each key.
func (s *sizes) add(k Key) {
	if !s.counts(k.Key) {
		return
	}
	s.groups.of(s.layout.ParseBelow(s.Prefix, k.Key)).Add(Figures{Keys: min(k.LiveBytes, 1), LiveBytes: k.LiveBytes, OldVersions: k.OldVersions, OldBytes: k.OldBytes})
	s.largest.offer(k)
	if k.OldVersions > 0 || k.Version > 1 {
		s.rewritten.offer(k)
	}
}

// ranking keeps the first keys of an order. Equal ones are in the order of their names.
type ranking struct {
	length  int
	compare func(a, b Key) int
	keys    []Key
}

func (r *ranking) order(a, b Key) int {
	if order := r.compare(a, b); order != 0 {
		return order
	}
	return strings.Compare(a.Key, b.Key)
}

func (r *ranking) offer(k Key) {
	if len(r.keys) == r.length && (r.length == 0 || r.order(k, r.keys[r.length-1]) > 0) {
		return
	}
	at, _ := slices.BinarySearchFunc(r.keys, k, r.order)
	r.keys = slices.Insert(r.keys, at, k)
	r.keys = r.keys[:min(len(r.keys), r.length)]
}

func (r *ranking) printable() []Key {
	keys := append([]Key{}, r.keys...)
	for i := range keys {
		keys[i].Key = keyname.Printable(keys[i].Key)
	}
	return keys
}

// writes adds up the writes of a time.
type writes struct {
	Options
	window time.Duration
	groups groups
	keys   map[string]written
	// bytes includes the keys outside the prefix.
	bytes int64
}

type written struct{ times, bytes int64 }

func newWrites(o Options) *writes {
	return &writes{Options: o, groups: groups{}, keys: map[string]written{}}
}

func (w *writes) add(key string, valueBytes int) {
	bytes := int64(len(key) + valueBytes)
	if w.bytes += bytes; !w.counts(key) {
		return
	}
	w.groups.of(w.layout.ParseBelow(w.Prefix, key)).writes++
	if len(w.keys) >= mostWritten { // a busy key loses at most its first writes
		for rare := int64(1); len(w.keys) > mostWritten/2; rare *= 2 {
			maps.DeleteFunc(w.keys, func(_ string, n written) bool { return n.times <= rare })
		}
	}
	before := w.keys[key]
	w.keys[key] = written{before.times + 1, before.bytes + bytes}
}

func (w *writes) busiest() []KeyRate {
	names := slices.SortedFunc(maps.Keys(w.keys), func(a, b string) int {
		return cmp.Or(cmp.Compare(w.keys[b].times, w.keys[a].times), strings.Compare(a, b))
	})
	rates := []KeyRate{}
	for _, name := range names[:min(len(names), w.Keys)] {
		n, seconds := w.keys[name], w.window.Seconds()
		rates = append(rates, KeyRate{keyname.Printable(name), float64(n.times) / seconds, float64(n.bytes) / seconds})
	}
	return rates
}
