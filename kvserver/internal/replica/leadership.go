package replica

import (
	"context"
	"slices"
	"sync"
	"time"
)

// leadership holds the current leader, and the last term in which this member is
// known to have been the leader. It is safe for concurrent use.
type leadership struct {
	self uint64
	// onNew, unless nil, is called for every new leader.
	onNew func()

	mu      sync.Mutex
	leader  uint64 // 0: none known
	changed chan struct{}
	// ledTerm is the term of the newest applied entry that this member put
	// into the log itself, which only the leader of that term can have done.
	ledTerm uint64
	// since is when leader was set. changes are the latest times at which the leader of a later term
	// than term became known.
	since   time.Time
	term    uint64
	changes []time.Time
	noted   struct{ leader, term uint64 }
}

func newLeadership(self uint64) *leadership {
	return &leadership{self: self, changed: make(chan struct{})}
}

func (l *leadership) set(leader uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leader == leader {
		return
	}
	l.leader, l.since = leader, time.Now()
	if leader != 0 && l.onNew != nil {
		l.onNew()
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

const maxLeaderChanges = 100

// noteTerm records that a term has a leader. A leader that is heard again is no change.
func (l *leadership) noteTerm(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != 0 && term > l.term {
		l.changes = append(l.changes[max(0, len(l.changes)+1-maxLeaderChanges):], time.Now())
	}
	l.term = max(l.term, term)
}

// noteLeader records a leader together with its term.
func (l *leadership) noteLeader(leader, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noted.leader, l.noted.term = leader, term
}

// termOf returns the term of a leader, unless another leader has been noted since. This member's own
// term can be later already, and a batch for that term would count as lost only after one more election.
func (l *leadership) termOf(leader uint64) (term uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.noted.term, l.noted.leader == leader
}

func (l *leadership) changesSince(since time.Time) []time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.changes), since.After)
}

// interruptedSince reports whether the leader was missing or has changed since a time.
func (l *leadership) interruptedSince(since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader == 0 || l.since.After(since)
}

func (l *leadership) current() uint64 {
	leader, _ := l.currentSince()
	return leader
}

func (l *leadership) currentSince() (uint64, time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader, l.since
}

// watch returns the leader, and a channel that is closed when it changes.
func (l *leadership) watch() (uint64, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader, l.changed
}

// changeOr returns when the leader changes, after at most d, or when ctx ends.
func (l *leadership) changeOr(ctx context.Context, d time.Duration) {
	_, changed := l.watch()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// while returns a context that ends when leader is no longer the leader: nothing
// should wait for a deposed leader, which may be stopped or disconnected.
func (l *leadership) while(ctx context.Context, leader uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for {
			current, changed := l.watch()
			if current != leader {
				cancel()
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// whileAnswering is while for a request that the leader may still answer after a
// leadership transfer: the context ends a little later.
func (l *leadership) whileAnswering(ctx context.Context, leader uint64, later time.Duration) (context.Context, context.CancelFunc) {
	leading, stop := l.while(ctx, leader)
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(leading, func() { time.AfterFunc(later, cancel) })
	return ctx, func() { cancel(); stop() }
}

func (l *leadership) applied(proposer, _, term uint64) {
	if proposer != l.self {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ledTerm = max(l.ledTerm, term)
}

func (l *leadership) led() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ledTerm
}
