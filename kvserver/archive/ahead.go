package archive

import (
	"bytes"
	"context"
	"io"
	"net/http/httptrace"
	"slices"
	"sync/atomic"

	"muster/kvserver/internal/backup/objectstore"
)

const (
	// firstWindow and largestWindow are how many objects are requested before they are needed.
	firstWindow, largestWindow = 4, objectstore.Connections
	// aheadBytes of each are read early. The rest of a larger one waits in its connection.
	aheadBytes = 1 << 20
)

// ahead is a Store for one goroutine that reads known objects in their order. Each object widens the window. A
// request that had to be repeated halves it, and from then on it grows slowly.
type ahead struct {
	Store
	ctx       context.Context
	cancel    context.CancelFunc
	names     []string // not requested yet
	requests  []*request
	window    float64
	throttled bool
}

type request struct {
	name     string
	attempts atomic.Int32
	done     chan struct{}
	content  io.ReadCloser // nil after a failure
}

func readAhead(ctx context.Context, store Store, names []string) *ahead {
	ctx, cancel := context.WithCancel(ctx)
	return &ahead{Store: store, ctx: ctx, cancel: cancel, names: names, window: firstWindow}
}

func namesOf(objects []object) (names []string) {
	for _, o := range objects {
		names = append(names, o.name)
	}
	return names
}

// Get implements Store. Every error is that of a request of its own, which is made while no other one runs.
func (a *ahead) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	r := a.take(name)
	if r == nil {
		return a.Store.Get(ctx, name)
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		go r.discard()
		return nil, ctx.Err()
	}
	if a.adapt(r); r.content != nil {
		return r.content, nil
	}
	for _, other := range a.requests {
		<-other.done
	}
	return a.Store.Get(ctx, name)
}

// take returns the request for an object; nil unless it is the next one.
func (a *ahead) take(name string) *request {
	for len(a.names) > 0 && len(a.requests) < int(a.window) {
		r := &request{name: a.names[0], done: make(chan struct{})}
		a.names, a.requests = a.names[1:], append(a.requests, r)
		go r.run(a.ctx, a.Store)
	}
	if len(a.requests) == 0 || a.requests[0].name != name {
		return nil
	}
	r := a.requests[0]
	a.requests = slices.Delete(a.requests, 0, 1)
	return r
}

func (a *ahead) adapt(r *request) {
	switch {
	case r.attempts.Load() > 1 || r.content == nil:
		a.window, a.throttled = max(1, a.window/2), true
	case a.throttled:
		a.window = min(largestWindow, a.window+1/(largestWindow*a.window))
	default:
		a.window = min(largestWindow, a.window+1)
	}
}

func (a *ahead) close() {
	a.cancel()
	for _, r := range a.requests {
		r.discard()
	}
}

func (r *request) run(ctx context.Context, store Store) {
	defer close(r.done)
	body, err := store.Get(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() { r.attempts.Add(1) }}), r.name)
	if err != nil {
		return
	}
	first, err := io.ReadAll(io.LimitReader(body, aheadBytes))
	if err != nil {
		_ = body.Close() // it was only read
		return
	}
	r.content = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(first), body), body}
}

func (r *request) discard() {
	if <-r.done; r.content != nil {
		_ = r.content.Close() // it was only read
	}
}
