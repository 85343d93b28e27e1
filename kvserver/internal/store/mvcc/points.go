package mvcc

import (
	"context"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// pointIterators is how many iterators are kept at most.
const pointIterators = 16

// points are iterators for reads of single keys. To open one takes about as long as the read, so they are used
// again. They show the store as it was when they were opened, and keep its files. Therefore they are closed at
// the next commit.
type points struct {
	mu   sync.Mutex
	head *Head // for which the free ones are good
	// clears counts the calls of clear. An iterator that was in use during one still has the files from before it.
	clears int
	free   []*pebble.Iterator
}

// pointIterator is an iterator that a read has taken.
type pointIterator struct {
	*pebble.Iterator
	clears int
}

// take returns an iterator that shows the store as it was at head or later.
func (p *points) take(ctx context.Context, reader pebble.Reader, head *Head) (it pointIterator, err error) {
	if it = p.takeFree(head); it.Iterator == nil {
		// Later reads use it, too, so it must not end with this one.
		it.Iterator, err = reader.NewIterWithContext(context.WithoutCancel(ctx), &pebble.IterOptions{UseL6Filters: true})
	}
	return it, err
}

func (p *points) takeFree(head *Head) pointIterator {
	if p == nil {
		return pointIterator{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.head != head || len(p.free) == 0 {
		return pointIterator{clears: p.clears}
	}
	it := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	return pointIterator{it, p.clears}
}

// release ends the use of an iterator. It returns err or else the failure of the iterator.
func (p *points) release(it pointIterator, head *Head, err error) error {
	if err == nil && it.Error() == nil && p.keep(it, head) {
		return nil
	}
	return closeIter(it.Iterator, err)
}

func (p *points) keep(it pointIterator, head *Head) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.head != head || p.clears != it.clears || len(p.free) == pointIterators {
		return false
	}
	p.free = append(p.free, it.Iterator)
	return true
}

// reset closes the free iterators. Those that are opened for head are kept from now on, none if it is nil.
func (p *points) reset(head *Head) { closeAll(p.swap(func() { p.head = head })) }

// clear closes the free iterators, and the others when their reads end.
func (p *points) clear() { closeAll(p.swap(func() { p.clears++ })) }

// swap takes the free iterators away and calls fn, in one step.
func (p *points) swap(fn func()) []*pebble.Iterator {
	p.mu.Lock()
	defer p.mu.Unlock()
	free := p.free
	p.free = nil
	fn()
	return free
}

func closeAll(iterators []*pebble.Iterator) {
	for _, it := range iterators {
		_ = it.Close() // nil: release keeps none that failed
	}
}
