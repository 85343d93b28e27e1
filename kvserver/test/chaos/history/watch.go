package history

import (
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Watch is one watch from its creation to its end.
type Watch struct {
	Watcher int
	Member  string
	// Everything tells that the watch covers all keys and both types of events.
	Everything         bool
	Key                string // watched alone, unless Everything
	NoPuts, NoDeletes  bool
	PrevKV, Fragmented bool
	From               int64 // the first revision asked for

	events   []seenEvent
	progress []int64 // revisions that the member said were all delivered, and after how many events
	after    []int
	broken   string // what was wrong with the order of arrival
	at       time.Duration
}

type seenEvent struct {
	*mvccpb.Event
	at time.Duration
}

// Watch records a new watch. One goroutine adds to it.
func (h *History) Watch(w *Watch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watches = append(h.watches, w)
}

// Deliver adds the events of one response.
func (w *Watch) Deliver(at time.Duration, events []*mvccpb.Event) {
	last := w.Next() - 1
	for i, event := range events {
		revision := event.GetKv().GetModRevision()
		switch {
		case revision < last:
			w.complain(at, "the revision decreased")
		case revision == last && i == 0 && len(w.events) > 0 && !w.Fragmented:
			w.complain(at, "one revision arrived in two responses")
		}
		last = revision
		w.events = append(w.events, seenEvent{event, at})
	}
}

// Progress adds that everything up to revision has been delivered.
func (w *Watch) Progress(revision int64) {
	if n := len(w.events); n > 0 && revision < w.Next()-1 {
		w.complain(w.events[n-1].at, "a progress notification is older than an earlier event")
	}
	w.progress = append(w.progress, revision)
	w.after = append(w.after, len(w.events))
}

func (w *Watch) complain(at time.Duration, what string) {
	if w.broken == "" {
		w.broken, w.at = what, at
	}
}

// Next is the revision from which a watch that takes over has to begin.
func (w *Watch) Next() int64 {
	if len(w.events) == 0 {
		return w.From
	}
	return w.events[len(w.events)-1].GetKv().GetModRevision() + 1
}

// upTo is the last revision for which the watch has vouched.
func (w *Watch) upTo() int64 {
	last := w.Next() - 1
	for _, revision := range w.progress {
		last = max(last, revision)
	}
	return last
}

func (w *Watch) wants(event *mvccpb.Event) bool {
	if event.GetType() == mvccpb.DELETE && w.NoDeletes || event.GetType() == mvccpb.PUT && w.NoPuts {
		return false
	}
	return w.Everything || string(event.GetKv().GetKey()) == w.Key
}

// judge compares the watch with the truth.
func (w *Watch) judge(t *truth, compacted int64, v *violations) {
	if w.broken != "" {
		v.add("watch order", w.at, "watcher %d at %s, from revision %d: %s", w.Watcher, w.Member, w.From, w.broken)
		return
	}
	next := 0
	for revision := max(w.From, t.first+1); revision <= min(w.upTo(), t.last); revision++ {
		for _, want := range t.revisions[revision].events {
			if !w.wants(want) {
				continue
			}
			if next == len(w.events) || w.events[next].GetKv().GetModRevision() != revision {
				v.add("watch gap", t.revisions[revision].at, "watcher %d at %s, from revision %d, did not receive revision %d: %v", w.Watcher, w.Member, w.From, revision, want.GetKv())
				return
			}
			got := w.events[next]
			next++
			if !sameEvent(got.Event, want) {
				v.add("watch content", got.at, "watcher %d at %s received %v at revision %d, others received %v", w.Watcher, w.Member, got.Event, revision, want)
				return
			}
			if w.PrevKV && !t.previous(got.Event, compacted) {
				v.add("watch prev_kv", got.at, "watcher %d at %s received %v as the previous value of revision %d, but it was %v", w.Watcher, w.Member, got.GetPrevKv(), revision, t.at(string(got.GetKv().GetKey()), revision-1))
				return
			}
		}
	}
	for i, revision := range w.progress {
		if w.after[i] < len(w.events) && w.events[w.after[i]].GetKv().GetModRevision() <= revision {
			v.add("watch progress", w.events[w.after[i]].at, "watcher %d at %s received revision %d after a progress notification for revision %d", w.Watcher, w.Member, w.events[w.after[i]].GetKv().GetModRevision(), revision)
			return
		}
	}
	if next < len(w.events) && w.events[next].GetKv().GetModRevision() <= t.last {
		v.add("watch content", w.events[next].at, "watcher %d at %s received %v, which it does not watch or had received before", w.Watcher, w.Member, w.events[next].Event)
	}
}
