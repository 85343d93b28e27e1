package history

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const ms = time.Millisecond

func put(revision int64, key, value string, create, version, lease int64) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: create, ModRevision: revision, Version: version, Lease: lease}}
}

func del(revision int64, key string) *mvccpb.Event {
	return &mvccpb.Event{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}}
}

// scene is a history in which everything is right: revisions 11 to 15 of a store.
type scene struct {
	*History
	first, second, swap, read, again *Operation
	watch                            *Watch
	lease                            *Lease
	events                           []*mvccpb.Event
	kvs                              []*mvccpb.KeyValue
}

func newScene() *scene {
	s := &scene{
		History: New(10, "e"),
		first:   &Operation{Kind: Put, Key: "eg/0", Value: "a", Call: 10 * ms, Return: 20 * ms, Answered: true, Revision: 11},
		second:  &Operation{Kind: Put, Key: "eg/1", Value: "b", LeaseID: 7, Call: 30 * ms, Return: 40 * ms, Answered: true, Revision: 12},
		swap:    &Operation{Kind: Swap, Key: "eg/0", Other: "eg/2", Value: "c", Expect: 11, Done: true, Call: 50 * ms, Return: 60 * ms, Answered: true, Revision: 13},
		read:    &Operation{Kind: Get, Key: "eg/0", Read: Version{Value: "c", Create: 11, Mod: 13, Version: 2}, Call: 70 * ms, Return: 80 * ms, Answered: true, Revision: 13},
		again:   &Operation{Kind: Put, Key: "eonce", Value: "d", Call: 90 * ms, Return: 100 * ms, Answered: true, Revision: 14},
		watch:   &Watch{Everything: true, From: 11},
		lease:   &Lease{ID: 7, TTL: 100 * ms, Key: "eg/1", Renewed: 25 * ms},
	}
	for _, o := range []*Operation{s.first, s.second, s.swap, s.read, s.again} {
		s.Add(o)
	}
	s.Lease(s.lease)
	s.History.Watch(s.watch)
	s.events = []*mvccpb.Event{
		put(11, "eg/0", "a", 11, 1, 0), put(12, "eg/1", "b", 12, 1, 7),
		put(13, "eg/0", "c", 11, 2, 0), put(13, "eg/2", "c", 13, 1, 0),
		put(14, "eonce", "d", 14, 1, 0), del(15, "eg/1"),
	}
	s.kvs = []*mvccpb.KeyValue{s.events[2].GetKv(), s.events[3].GetKv(), s.events[4].GetKv()}
	return s
}

// deliver tells the watch of all events, each revision in a response of its own.
func (s *scene) deliver(at time.Duration) {
	for begin := 0; begin < len(s.events); {
		end := begin + 1
		for end < len(s.events) && s.events[end].GetKv().GetModRevision() == s.events[begin].GetKv().GetModRevision() {
			end++
		}
		s.watch.Deliver(at, s.events[begin:end])
		begin = end
	}
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(*scene)
		want  string // the check that finds it; empty for none
	}{
		{"everything right", func(*scene) {}, ""},
		{"an old read", func(s *scene) {
			s.read.Revision, s.read.Read = 12, Version{Value: "a", Create: 11, Mod: 11, Version: 1}
		}, "stale read"},
		{"a wrong read", func(s *scene) { s.read.Read.Value = "a" }, "answer"},
		{"a write that went back", func(s *scene) { s.again.Revision = 13 }, "revision order"},
		{"a swap on another version", func(s *scene) { s.swap.Expect = 9 }, "answer"},
		{"a write that is not there", func(s *scene) { s.again.Value = "x" }, "lost write"},
		{"a revision given back", func(s *scene) { s.events = s.events[:4]; s.kvs = s.kvs[:2] }, "watch gap"},
		{"a missing revision", func(s *scene) { s.events = slices.Delete(s.events, 1, 2) }, "watch gap"},
		{"a revision that comes twice", func(s *scene) { s.events = slices.Insert(s.events, 1, s.events[0]) }, "watch content"},
		{"a wrong order", func(s *scene) { s.events[0], s.events[1] = s.events[1], s.events[0] }, "watch order"},
		{"half a swap", func(s *scene) { s.events = slices.Delete(s.events, 3, 4); s.kvs = slices.Delete(s.kvs, 1, 2) }, "lost write"},
		{"an event without a request", func(s *scene) {
			s.events[5] = put(15, "eg/3", "z", 15, 1, 0)
			s.kvs = append(s.kvs, s.events[5].GetKv())
		}, "unasked write"},
		{"a request applied twice", func(s *scene) { s.events[5] = put(15, "eonce", "d", 14, 2, 0); s.kvs[2] = s.events[5].GetKv() }, "applied twice"},
		{"a lease that ended early", func(s *scene) { s.lease.Renewed = 190 * ms }, "lease ended early"},
		{"a revoked lease that came back", func(s *scene) { s.lease.Revoking, s.lease.Revived = 180*ms, 190*ms }, "lease revived"},
		{"a lease that came back", func(s *scene) { s.lease.Revived = 190 * ms }, "lease revived"},
		{"a member without a key", func(s *scene) { s.kvs = s.kvs[1:] }, "contents"},
		{"a watch with a gap of its own", func(s *scene) {
			other := &Watch{Watcher: 1, Key: "eg/0", From: 11}
			other.Progress(15)
			s.History.Watch(other)
		}, "watch gap"},
		{"progress that runs ahead", func(s *scene) {
			other := &Watch{Watcher: 1, Key: "eg/0", From: 11}
			other.Progress(13)
			other.Deliver(0, s.events[:1])
			other.Deliver(0, s.events[2:3])
			s.History.Watch(other)
		}, "watch progress"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene()
			c.spoil(s)
			s.deliver(200 * ms)
			found := s.Judge(15, []Contents{{Member: "m0", KVs: s.kvs}})
			var checks []string
			for _, violation := range found {
				checks = append(checks, violation.Check)
			}
			if c.want == "" && len(found) > 0 || c.want != "" && !slices.Contains(checks, c.want) {
				t.Errorf("found %v, want %q", found, c.want)
			}
		})
	}
}

// porcupine alone finds what the others are there to explain.
func TestLinearizable(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(*scene)
		want  bool
	}{
		{"everything right", func(*scene) {}, true},
		{"an unknown outcome", func(s *scene) { s.first.Answered = false }, true},
		{"an unknown delete beside one that finds nothing", func(s *scene) {
			s.Add(&Operation{Kind: Delete, Key: "eg/0", Call: 110 * ms})
			s.Add(&Operation{Kind: Delete, Key: "eg/0", Call: 120 * ms, Return: 130 * ms, Answered: true, Revision: 15})
			s.events[5] = del(15, "eg/0")
		}, true},
		{"unknown outcomes that were seen after the last revision", func(s *scene) {
			s.Add(&Operation{Kind: Put, Key: "eg/0", Value: "y", Call: 110 * ms})
			s.Add(&Operation{Kind: Put, Key: "eg/1", Value: "z", Call: 120 * ms})
			s.events = append(s.events, put(16, "eg/0", "y", 11, 3, 0), put(17, "eg/1", "z", 17, 1, 0))
		}, true},
		{"a read of an older value", func(s *scene) {
			s.read.Revision, s.read.Read = 12, Version{Value: "a", Create: 11, Mod: 11, Version: 1}
		}, false},
		{"a read of a value that never was", func(s *scene) { s.read.Read.Value = "x" }, false},
		{"a swap that should have been refused", func(s *scene) { s.swap.Expect = 12 }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene()
			c.spoil(s)
			s.deliver(200 * ms)
			v := &violations{}
			s.judgeLinearizable(s.learn(15, v), v)
			if ok := len(v.list()) == 0; ok != c.want {
				t.Errorf("linearizable is %v (%v), want %v", ok, v.list(), c.want)
			}
		})
	}
}
