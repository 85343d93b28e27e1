package history

import (
	"fmt"
	"sort"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// truth is every revision of an episode, as the watches of everything saw it.
type truth struct {
	first, last int64 // the revision before the episode, and the last one of it
	revisions   map[int64]revision
	keys        map[string][]written // ascending
}

type revision struct {
	at     time.Duration // when the first watcher had it
	events []*mvccpb.Event
}

// written is what a key held from a revision on.
type written struct {
	revision int64
	Version
}

// learn puts together what the watches of everything were told, up to revision
// last. It returns nil when they contradict each other or nobody has seen a
// revision: there is nothing then to compare with.
func (h *History) learn(last int64, v *violations) *truth {
	t := &truth{first: h.First, last: last, revisions: map[int64]revision{}, keys: map[string][]written{}}
	whole := true
	for _, w := range h.watches {
		if !w.Everything || w.NoPuts || w.NoDeletes {
			continue
		}
		for begin := 0; begin < len(w.events); {
			number, end := w.events[begin].GetKv().GetModRevision(), begin
			var events []*mvccpb.Event
			for ; end < len(w.events) && w.events[end].GetKv().GetModRevision() == number; end++ {
				events = append(events, w.events[end].Event)
			}
			at := w.events[begin].at
			begin = end
			known, ok := t.revisions[number]
			switch {
			case !ok:
				t.revisions[number] = revision{at, events}
			case !sameEvents(known.events, events):
				v.add("watch content", at, "revision %d is %v for watcher %d at %s, and %v for others", number, events, w.Watcher, w.Member, known.events)
				whole = false
			case at < known.at:
				known.at = at
				t.revisions[number] = known
			}
		}
	}
	for number := t.first + 1; number <= last; number++ {
		if _, ok := t.revisions[number]; !ok {
			v.add("watch gap", 0, "the store is at revision %d, but no watcher received revision %d", last, number)
			return nil
		}
		for _, event := range t.revisions[number].events {
			key := string(event.GetKv().GetKey())
			if t.writes(key, number) > 1 {
				v.add("watch content", t.revisions[number].at, "revision %d changes %s twice: %v", number, key, t.revisions[number].events)
				return nil
			}
			w := written{revision: number}
			if event.GetType() == mvccpb.PUT {
				w.Version = VersionOf(event.GetKv())
			}
			t.keys[key] = append(t.keys[key], w)
		}
	}
	if !whole {
		return nil
	}
	return t
}

// VersionOf is what a key-value pair holds, the zero value for nil.
func VersionOf(kv *mvccpb.KeyValue) Version {
	if kv == nil {
		return Version{}
	}
	return Version{Value: string(kv.GetValue()), Create: kv.GetCreateRevision(), Mod: kv.GetModRevision(), Version: kv.GetVersion(), LeaseID: kv.GetLease()}
}

// at is what a key held at a revision.
func (t *truth) at(key string, revision int64) Version {
	versions := t.keys[key]
	after := sort.Search(len(versions), func(i int) bool { return versions[i].revision > revision })
	if after == 0 {
		return Version{}
	}
	return versions[after-1].Version
}

// writes is how many events a revision has for the key.
func (t *truth) writes(key string, revision int64) (count int) {
	for _, event := range t.revisions[revision].events {
		if string(event.GetKv().GetKey()) == key {
			count++
		}
	}
	return count
}

// previous tells whether an event's previous version is right. It may be
// missing once it can have been compacted.
func (t *truth) previous(event *mvccpb.Event, compacted int64) bool {
	if event.GetPrevKv() == nil && event.GetKv().GetModRevision() <= compacted {
		return true
	}
	return VersionOf(event.GetPrevKv()) == t.at(string(event.GetKv().GetKey()), event.GetKv().GetModRevision()-1)
}

func sameEvent(a, b *mvccpb.Event) bool {
	return a.GetType() == b.GetType() && proto.Equal(a.GetKv(), b.GetKv())
}

func sameEvents(a, b []*mvccpb.Event) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !sameEvent(a[i], b[i]) {
			return false
		}
	}
	return true
}

// holds compares the keys with the prefix that a member holds at the last revision
// with the truth.
func (t *truth) holds(kvs []*mvccpb.KeyValue, prefix string) error {
	there := map[string]bool{}
	for _, kv := range kvs {
		key := string(kv.GetKey())
		there[key] = true
		if want := t.at(key, t.last); VersionOf(kv) != want {
			return fmt.Errorf("%s is %v instead of %v", key, VersionOf(kv), want)
		}
	}
	for key := range t.keys {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		if want := t.at(key, t.last); want != (Version{}) && !there[key] {
			return fmt.Errorf("%s is missing; expected %v", key, want)
		}
	}
	return nil
}
