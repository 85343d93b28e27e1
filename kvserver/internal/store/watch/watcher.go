package watch

import (
	"bytes"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Request describes a watcher; the fields are those of etcd's
// WatchCreateRequest.
type Request struct {
	// ID must be free in the stream; 0 has the stream choose one.
	ID int64
	// Key and End are the range [Key, End). An empty Key is the smallest, an
	// empty End means Key alone, "\x00" no upper end.
	Key, End []byte
	// Start is the first revision wanted, 0 the next one to come.
	Start int64
	// PrevKV asks for what a key was before each event.
	PrevKV bool
	// NoPut and NoDelete leave events out.
	NoPut, NoDelete bool
	// Progress asks for NotifyProgress.
	Progress bool
	// Fragment allows a response to be sent in parts.
	Fragment bool
}

// Response is something to tell the client, about one watcher of its stream.
type Response struct {
	// WatchID is -1 for a watcher that was refused, and where a response
	// concerns the whole stream.
	WatchID int64
	// Revision is what the header has to say: that of the events when they are
	// new, or the current one. It is 0, as etcd has it, where CompactRevision
	// is set.
	Revision int64
	// Created precedes everything else about a watcher. Created and Canceled
	// together mean that it was refused.
	Created, Canceled bool
	// Reason is why a watcher was refused.
	Reason string
	// CompactRevision is set when the watcher ended because what it was to see
	// next is no longer in the history.
	CompactRevision int64
	// Events are complete revisions, in order. A response that has none of
	// all this tells that everything up to Revision was sent. The events are
	// shared: do not change them.
	Events []*mvccpb.Event
	// Fragment is the request's.
	Fragment bool

	batch *batch // ends with Events
}

// watcher is one watch.
type watcher struct {
	Request
	stream *Stream
	topic  *topic

	// next is the first revision the watcher has not seen; for a synced one
	// what the registry has dispatched counts as seen, too. It belongs to the
	// dispatcher while the watcher is synced, and to the scanner while it catches up.
	next   int64
	synced bool      // it is among those of its topic; guarded by the mutex of the registry
	gone   bool      // ended; guarded by both mutexes
	behind time.Time // since when it lacks revisions, zero if it is synced; guarded by both mutexes

	// The stream's mutex guards these.
	active         bool    // received events since NotifyProgress
	queued, loaded int     // its bytes in the queue
	unread         []*item // wait for a reader
	readers        int
}

func smallestIfEmpty(key []byte) []byte {
	if len(key) == 0 {
		return []byte{0}
	}
	return key
}

func isUnbounded(end []byte) bool { return len(end) == 1 && end[0] == 0 }

// isEmpty tells whether a range has no keys at all.
func (r *Request) isEmpty() bool {
	return len(r.End) > 0 && !isUnbounded(r.End) && bytes.Compare(smallestIfEmpty(r.Key), r.End) >= 0
}

func (w *watcher) item(rev int64, b *batch, since time.Time) *item {
	return &item{Response: Response{WatchID: w.ID, Revision: rev, Events: b.events, Fragment: w.Fragment, batch: b}, watcher: w, since: since}
}
