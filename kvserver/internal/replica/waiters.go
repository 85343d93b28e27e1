package replica

import (
	"errors"
	"sync"

	"muster/kvserver/internal/replica/internal/plant"
)

// errLost is the outcome of a request that has not been applied, and never will be.
var errLost = errors.New("the request was lost with its leader")

// waiters are the callers whose requests are on their way through the log, by
// request id.
type waiters struct {
	mu      sync.Mutex
	waiting map[uint64]waiter
	// unknown holds the requests that may or may not be in the log,
	// and appliedTerm is the term of the newest applied entry.
	unknown     map[uint64]unknownOutcome
	appliedTerm uint64
	snapshots   int // installed since the start
}

type waiter struct {
	outcome   chan Outcome
	snapshots int // of waiters, at the registration
}

func newWaiters() *waiters {
	return &waiters{waiting: map[uint64]waiter{}, unknown: map[uint64]unknownOutcome{}}
}

func (w *waiters) register(id uint64) <-chan Outcome {
	ch := make(chan Outcome, 1)
	w.mu.Lock()
	w.waiting[id] = waiter{ch, w.snapshots}
	w.mu.Unlock()
	return ch
}

func (w *waiters) forget(id uint64) {
	w.mu.Lock()
	delete(w.waiting, id)
	delete(w.unknown, id)
	w.mu.Unlock()
}

func (w *waiters) wanted(id uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.waiting[id]
	return ok
}

// reject tells the caller that its request was certainly not appended.
func (w *waiters) reject(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deliverLocked(Outcome{ID: id, Err: ErrNotLeading})
}

func (w *waiters) deliver(outcomes []Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, outcome := range outcomes {
		w.deliverLocked(outcome)
	}
}

func (w *waiters) deliverLocked(outcome Outcome) {
	if caller, ok := w.waiting[outcome.ID]; ok {
		delete(w.waiting, outcome.ID)
		delete(w.unknown, outcome.ID)
		caller.outcome <- outcome
	}
}

// markUnknown records that the outcome of a request is unknown. Once an entry of a later term is
// applied, every committed entry of the request's term is applied too. The caller then gets errLost
// if that proves the loss, and otherwise ErrLeaderLost.
func (w *waiters) markUnknown(id uint64, sent unknownOutcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.waiting[id]; !ok {
		return
	}
	w.unknown[id] = sent
	w.resolveLocked(id, sent)
}

// absentBefore records that another member has applied all terms before this one without meeting a request.
func (w *waiters) absentBefore(id, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sent, isUnknown := w.unknown[id]; isUnknown && sent.term < term {
		w.deliverLocked(Outcome{ID: id, Err: errLost})
	}
}

// skipped records that a snapshot has replaced entries, whose requests get no outcome. Call it after the
// installation, and before the next entry is applied.
func (w *waiters) skipped() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshots++
}

// applied follows the terms of the applied entries; outcomes of the entries
// themselves are delivered before.
func (w *waiters) applied(term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if term > w.appliedTerm {
		w.appliedTerm = term
		for id, sent := range w.unknown {
			w.resolveLocked(id, sent)
		}
	}
}

func (w *waiters) resolveLocked(id uint64, sent unknownOutcome) {
	switch {
	case sent.term >= w.appliedTerm && !plant.ProposedTwice:
	case w.waiting[id].snapshots == w.snapshots:
		w.deliverLocked(Outcome{ID: id, Err: errLost})
	default:
		w.deliverLocked(Outcome{ID: id, Err: ErrLeaderLost})
	}
}
