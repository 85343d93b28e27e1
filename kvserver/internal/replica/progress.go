package replica

import (
	"context"
	"sync"

	"muster/kvserver/internal/replica/internal/timing"
)

// progress is the index this member's state machine has reached, and those who
// wait for it. raft's own AppliedIndex counts entries when they are queued to
// the state machine, which is too early for a read.
type progress struct {
	stopped <-chan struct{}
	applies timing.Operations

	mu      sync.Mutex
	applied uint64
	term    uint64        // of that entry
	changed chan struct{} // closed and replaced when applied grows; nil while nobody waits
}

func (p *progress) advance(index, term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if index <= p.applied {
		return
	}
	p.applied, p.term = index, term
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

func (p *progress) reached(index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.applied >= index
}

// wait returns once the state machine has applied index, or with ctx's error or
// ErrStopped.
func (p *progress) wait(ctx context.Context, index uint64) error {
	return p.waitUnless(ctx, readIndex{index: index}, nil)
}

// cover is wait for a read index.
func (p *progress) cover(ctx context.Context, read readIndex) error {
	return p.waitUnless(ctx, read, nil)
}

// waitUnless returns ErrTimeout instead of waiting once interrupt is closed.
func (p *progress) waitUnless(ctx context.Context, read readIndex, interrupt <-chan struct{}) error {
	for {
		p.mu.Lock()
		// A new leader's log can end before the read index of its predecessor, and a quiet cluster would never reach that.
		termEnded := read.term != 0 && p.term > read.term
		if p.applied >= read.index || termEnded {
			p.mu.Unlock()
			return nil
		}
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-interrupt:
			return ErrTimeout
		case <-ctx.Done():
			return ctx.Err()
		case <-p.stopped:
			return ErrStopped
		}
	}
}
