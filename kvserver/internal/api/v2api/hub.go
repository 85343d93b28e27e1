package v2api

import (
	"path"
	"strings"
	"sync"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/v2tree"
)

// eventBuffer is how many events a watcher may be behind before its watch ends. The
// number is etcd's.
const eventBuffer = 100

// hub sends changes to the watchers.
type hub struct {
	data machine.V2

	done chan struct{} // closed when there will be no more events for anybody

	mu       sync.Mutex
	watchers map[string]map[*watcher]struct{} // by the path that is watched
	count    int
}

func newHub(data machine.V2) *hub {
	h := &hub{data: data, done: make(chan struct{}), watchers: map[string]map[*watcher]struct{}{}}
	data.Observe(h.tell)
	return h
}

// watcher is the watch of one client.
type watcher struct {
	hub               *hub
	path              string
	recursive, stream bool
	since             uint64 // is told of nothing earlier
	index             uint64 // of the tree when the watch began
	// events is closed after the last event.
	events chan *v2store.Event
	ended  bool
}

// watch starts a watch of a path from an index, or from now if the index is 0. A watch
// that does not stream gets one event. The errors are those of machine.V2.Find.
func (h *hub) watch(at string, recursive, stream bool, since uint64) (*watcher, error) {
	w := &watcher{hub: h, path: at, recursive: recursive, stream: stream, events: make(chan *v2store.Event, eventBuffer)}
	// The apply loop waits for the lock, so the history is searched before. Under the lock only later changes are left.
	found, index, err := h.data.Find(at, recursive, since)
	if err == nil && found == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		if since != 0 {
			since = max(since, index+1)
		}
		found, index, err = h.data.Find(at, recursive, since)
	}
	if err != nil {
		return nil, err
	}
	w.since, w.index = max(since, index+1), index
	if found != nil {
		// As in etcd, a watch from an old index gets one event, even if it streams.
		w.events <- found
		w.ended = true
		return w, nil
	}
	if h.watchers[at] == nil {
		h.watchers[at] = map[*watcher]struct{}{}
	}
	h.watchers[at][w] = struct{}{}
	h.count++
	return w, nil
}

// end ends a watch. It can be called again.
func (w *watcher) end() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.hub.drop(w)
}

// drop removes a watcher. The caller holds h.mu.
func (h *hub) drop(w *watcher) {
	if w.ended {
		return
	}
	w.ended = true
	h.count--
	delete(h.watchers[w.path], w)
	if len(h.watchers[w.path]) == 0 {
		delete(h.watchers, w.path)
	}
}

// tell receives the changes from the state machine. No changes mean that the state was
// replaced: the changes in between are unknown, so all watches end.
func (h *hub) tell(changes []v2tree.Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if changes == nil {
		h.endAll()
	}
	for _, change := range changes {
		for _, removed := range change.Removed {
			h.notify(change.Event, removed, true)
		}
		if change.Event.Refresh {
			continue
		}
		at := "/"
		for _, name := range strings.Split(change.Event.Node.Key, "/") {
			at = path.Join(at, name)
			h.notify(change.Event, at, false)
		}
	}
}

// notify sends an event to the watchers of a path. Watchers of a removed node get the
// event even if they watch neither the path of the request nor a directory above it. As
// in etcd, one that streams gets it twice then.
func (h *hub) notify(event *v2store.Event, at string, removed bool) {
	same := event.Node.Key == at
	for w := range h.watchers[at] {
		if !same && v2tree.Hidden(at, event.Node.Key) || !w.recursive && !same && !removed || event.Index() < w.since {
			continue
		}
		select {
		case w.events <- event:
			if !w.stream {
				h.drop(w)
			}
		default:
			h.drop(w)
			close(w.events)
		}
	}
}

func (h *hub) endAll() {
	for _, group := range h.watchers {
		for w := range group {
			h.drop(w)
			close(w.events)
		}
	}
}

func (h *hub) watching() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count
}

func (h *hub) close() {
	h.data.Observe(nil)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endAll()
	close(h.done)
}
