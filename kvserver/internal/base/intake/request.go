package intake

import (
	"context"
	"sync"
)

// Source is where the bytes of a request come from.
type Source interface {
	// Abort ends the request with ErrBusy, because its sender is stalled while others wait.
	Abort()
}

// Request is the part of one request in the account. It is small until Ask, and must be released. It can then count
// the next request of a stream. The zero value counts nothing.
type Request struct {
	sender *Sender
	source Source

	mu      sync.Mutex
	small   int64
	large   *claim
	arrived bool
	closed  bool
}

// Begin must be called before any other method.
func (r *Request) Begin(sender *Sender, source Source) { r.sender, r.source = sender, source }

// Received counts bytes that have arrived. It returns ErrBusy if a small request has no room for them.
func (r *Request) Received(bytes int) error {
	s, more := r.sender, int64(bytes)
	if s == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.large != nil || r.closed {
		s.received.Add(more)
		return nil
	}
	r.small += more
	own, all := s.small.Add(more), s.account.small.Add(more)
	if own > floor && own > shareFactor*(s.account.limits.Small-all) {
		return s.account.refuse()
	}
	return nil
}

var atOnce = func() chan struct{} {
	closed := make(chan struct{})
	close(closed)
	return closed
}()

// Ask makes it a large request of at least that size. The channel is closed when it is admitted or released. No more than a Window
// may be read before. The error is ErrBusy if too many requests wait.
func (r *Request) Ask(size int) (<-chan struct{}, error) {
	s := r.sender
	if s == nil {
		return atOnce, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, context.Canceled
	}
	a := s.account
	a.mu.Lock()
	defer a.mu.Unlock()
	// A request above the limit would wait for ever, and one near it for every other request to end.
	c := &claim{sender: s, size: min(int64(size), a.limits.Admitted/2), held: max(r.small, Window)}
	if !r.arrived {
		c.source = r.source
	}
	switch old := r.large; {
	case old == nil:
	case old.size >= c.size:
		return old.decided, nil
	case old.place == nil && a.admitted+c.size-old.size <= a.limits.Admitted:
		a.resize(old, c.size)
		return atOnce, nil
	default: // it waits again without its admission, or requests that grow would wait for each other
		c.held = max(c.held, old.size)
		a.drop(old)
	}
	defer a.admit()
	r.large = nil
	if err := a.enqueue(c); err != nil {
		return nil, err
	}
	r.large = c
	r.releaseSmall()
	return c.decided, nil
}

// Await is Ask that waits. The error can also be that of ctx.
func (r *Request) Await(ctx context.Context, size int) error {
	decided, err := r.Ask(size)
	if err != nil {
		return err
	}
	select {
	case <-decided:
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.sender != nil && !r.IsLarge() {
		return context.Canceled // released meanwhile
	}
	return nil
}

// IsLarge reports whether Ask has been called since the last release.
func (r *Request) IsLarge() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.large != nil
}

// Shrink returns what an admitted request has beyond that size, once its size is known.
func (r *Request) Shrink(size int) {
	r.withClaim(func(a *Account, c *claim) {
		if c.place == nil {
			a.resize(c, min(c.size, int64(size)))
			a.admit()
		}
	})
}

// Arrived reports that the request no longer waits for its sender.
func (r *Request) Arrived() {
	r.mu.Lock()
	r.arrived = true
	r.mu.Unlock()
	r.withClaim(func(a *Account, c *claim) {
		c.source = nil
		a.stopWatching(c)
	})
}

func (r *Request) withClaim(change func(*Account, *claim)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.large != nil {
		a := r.sender.account
		a.mu.Lock()
		defer a.mu.Unlock()
		change(a, r.large)
	}
}

// Release returns the memory of the request. It may be called again.
func (r *Request) Release() { r.release(false) }

// Close is Release for good: a reader that outlasts the handler counts nothing more.
func (r *Request) Close() { r.release(true) }

func (r *Request) release(closing bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.arrived, r.closed = false, r.closed || closing
	r.releaseSmall()
	if r.large == nil {
		return
	}
	a := r.sender.account
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drop(r.large)
	r.large = nil
	a.admit()
}

func (r *Request) releaseSmall() {
	if r.small > 0 {
		r.sender.small.Add(-r.small)
		r.sender.account.small.Add(-r.small)
		r.small = 0
	}
}
