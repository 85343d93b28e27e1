// Package intake is the account of the memory of requests, from their first byte until they are handled. Every way into
// the server uses it: both gRPC fronts, JSON, websockets and version 2. DESIGN.md has the rules.
package intake

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// Window is how much of a request a client may send before it is admitted, and so the size of the largest small request.
	Window = 64 << 10
	// floor is what each connection may always have open. It is about what a connection costs anyway.
	floor = 16 << 10
	// shareFactor is how many times the free part of a limit one connection may have, so that it leaves an eighth to the others.
	shareFactor = 7

	// While requests wait, the senders are checked at this interval. One that has not sent a Window in so many checks
	// is stalled. Counting checks keeps a pause of this process from looking like one of all clients.
	checkInterval, stalledChecks = time.Second, 3
)

// ErrBusy refuses a request before it has had any effect. Its code tells clients to retry.
var ErrBusy = status.Error(codes.Unavailable, "musterd: the memory for requests is in use; retry, and send fewer at a time")

// Limits are in bytes of messages. A message takes about three times its size until it is applied.
type Limits struct {
	// Small bounds the open requests of up to a Window, Admitted the larger ones, and Waiting what has arrived of those that wait.
	Small, Admitted, Waiting int64
}

// LimitsFor returns the limits of a process that may use so much memory.
func LimitsFor(memory int64) Limits {
	return Limits{Small: min(memory/12, 256<<20), Admitted: min(memory/16, 128<<20), Waiting: min(memory/8, 512<<20)}
}

// Account is the memory for the requests of a member.
type Account struct {
	limits         Limits
	small, refused atomic.Int64

	mu                sync.Mutex
	admitted, waiting int64
	waiters           int64
	queue             list.List            // of the senders with waiting requests
	newcomersTurn     bool                 // see next
	sending           map[*Sender]struct{} // those with admitted requests that have not arrived
	checking          bool
}

// New returns an empty account.
func New(limits Limits) *Account { return &Account{limits: limits, sending: map[*Sender]struct{}{}} }

// Stats is the state of an account.
type Stats struct {
	Used             int64 // bytes
	Waiting, Refused int64 // requests; Refused counts since the start
}

// Stats returns the current state.
func (a *Account) Stats() Stats {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Stats{Used: a.small.Load() + a.admitted + a.waiting, Waiting: a.waiters, Refused: a.refused.Load()}
}

// Sender is the part of one connection in the account. The requests of a nil Sender are not counted.
type Sender struct {
	account  *Account
	small    atomic.Int64
	received atomic.Int64 // bytes of admitted requests since quietChecks was 0

	// The lock of the account protects these.
	admitted, waiting int64
	claims            list.List     // that wait
	place             *list.Element // in the queue of the account
	arriving          map[*claim]struct{}
	quietChecks       int
}

type senderKey struct{}

// Connect returns the context for the requests of a new connection. A context that has a sender keeps it. The account may be nil.
func (a *Account) Connect(ctx context.Context) context.Context {
	if a == nil || SenderOf(ctx) != nil {
		return ctx
	}
	return context.WithValue(ctx, senderKey{}, &Sender{account: a})
}

// SenderOf returns the sender of a context from Connect, and nil for any other.
func SenderOf(ctx context.Context) *Sender {
	s, _ := ctx.Value(senderKey{}).(*Sender)
	return s
}

// claim is the memory of a large request. The lock of the account protects it.
type claim struct {
	sender     *Sender
	source     Source // nil once the request has arrived
	size, held int64  // what it needs, and what it has while it waits
	place      *list.Element
	// decided is closed when it no longer waits.
	decided chan struct{}
}

func (a *Account) refuse() error {
	a.refused.Add(1)
	return ErrBusy
}

// enqueue lets a claim that has nothing admitted wait, or refuses it.
func (a *Account) enqueue(c *claim) error {
	s := c.sender
	if s.waiting+c.held > shareFactor*(a.limits.Waiting-a.waiting-c.held) {
		return a.refuse()
	}
	a.waiting, s.waiting, a.waiters = a.waiting+c.held, s.waiting+c.held, a.waiters+1
	c.place, c.decided = s.claims.PushBack(c), make(chan struct{})
	if s.place == nil {
		s.place = a.queue.PushBack(s)
	}
	return nil
}

func (a *Account) dequeue(c *claim) {
	s := c.sender
	a.waiting, s.waiting, a.waiters = a.waiting-c.held, s.waiting-c.held, a.waiters-1
	s.claims.Remove(c.place)
	if c.place = nil; s.claims.Len() == 0 {
		a.queue.Remove(s.place)
		s.place = nil
	}
	close(c.decided)
}

// resize changes what an admitted claim counts.
func (a *Account) resize(c *claim, size int64) {
	a.admitted, c.sender.admitted, c.size = a.admitted+size-c.size, c.sender.admitted+size-c.size, size
}

// drop takes a claim out of the account.
func (a *Account) drop(c *claim) {
	if c.place != nil {
		a.dequeue(c)
		return
	}
	a.resize(c, 0)
	a.stopWatching(c)
}

// admit gives the free memory to requests that wait.
func (a *Account) admit() {
	for c := a.next(); c != nil && a.admitted+c.size <= a.limits.Admitted; c = a.next() {
		s := c.sender
		a.dequeue(c)
		if s.place != nil {
			a.queue.MoveToBack(s.place)
		}
		a.admitted, s.admitted, a.newcomersTurn = a.admitted+c.size, s.admitted+c.size, !a.newcomersTurn
		a.watch(c)
	}
	if a.waiters > 0 && !a.checking {
		a.checking = true
		time.AfterFunc(checkInterval, a.check)
	}
}

// next returns the claim whose turn it is, or nil. Every other turn goes to the newest sender, which would otherwise wait
// until each of a long queue of stalled ones has been admitted and found out.
func (a *Account) next() *claim {
	for e := a.queue.Back(); e != nil && a.newcomersTurn; e = e.Prev() {
		if s := e.Value.(*Sender); s.admitted == 0 {
			return s.claims.Front().Value.(*claim)
		}
	}
	for e := a.queue.Front(); e != nil; e = e.Next() {
		s := e.Value.(*Sender)
		if c := s.claims.Front().Value.(*claim); s.admitted == 0 || a.hasShare(s, c.size) {
			return c
		}
	}
	return nil
}

// hasShare reports whether a sender with so many more bytes has at most what is free now: about half of the limit if it is alone.
func (a *Account) hasShare(s *Sender, more int64) bool {
	return s.admitted+more <= a.limits.Admitted-a.admitted
}

// watch makes check look at an admitted claim until its request has arrived.
func (a *Account) watch(c *claim) {
	if c.source == nil {
		return
	}
	s := c.sender
	if len(s.arriving) == 0 {
		s.arriving, s.quietChecks, a.sending[s] = map[*claim]struct{}{}, 0, struct{}{}
		s.received.Store(0)
	}
	s.arriving[c] = struct{}{}
}

func (a *Account) stopWatching(c *claim) {
	if delete(c.sender.arriving, c); len(c.sender.arriving) == 0 {
		delete(a.sending, c.sender)
	}
}

// check ends the admitted requests of stalled senders. It judges by the connection, because each of many requests gets
// only a part of its speed.
func (a *Account) check() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.checking = a.waiters > 0; !a.checking {
		return
	}
	time.AfterFunc(checkInterval, a.check)
	for s := range a.sending {
		if s.received.Load() >= Window {
			s.received.Store(0)
			s.quietChecks = 0
		} else if s.quietChecks++; s.quietChecks >= stalledChecks {
			for c := range s.arriving {
				a.stopWatching(c)
				a.refused.Add(1)
				go c.source.Abort() // it takes the lock of a connection, whose holder may wait for the account
			}
		}
	}
}
