package mvcc

import (
	"context"
	"runtime"
	"sync"
)

const (
	// A part ends after so many changes, or bytes of keys and records.
	partChanges, partBytes = 512, 256 << 10
	mostReaders            = 4
)

// part is a sequence of changes whose records are read together.
type part struct {
	changes []keptChange
	records [][]byte // nil until they are read
	buffer  []byte   // has the keys and the records
	bytes   int
	read    chan error
}

// readAhead reads the records of the next changes on other processors. Each channel has room for all parts.
type readAhead struct {
	view                  *PinnedView
	free, unread, ordered chan *part
	turn                  sync.Mutex // see takeTurn
}

func newReadAhead(v *PinnedView, readers int) *readAhead {
	parts := 2*readers + 2
	r := &readAhead{view: v, free: make(chan *part, parts), unread: make(chan *part, parts), ordered: make(chan *part, parts)}
	for range parts {
		r.free <- &part{read: make(chan error, 1)}
	}
	return r
}

// list divides the changes into parts.
func (r *readAhead) list(ctx context.Context) error {
	defer close(r.ordered)
	defer close(r.unread)
	endTurn := r.takeTurn()
	defer func() { endTurn() }()
	sorted := r.view.newSorter(ctx)
	defer sorted.close()
	sorted.step()
	p := <-r.free
	err := r.view.eachSized(ctx, func(c keptChange) error {
		c.key = p.keep(c.key)
		p.records = append(p.records, p.keep(sorted.record(c.rev)))
		p.changes, p.bytes = append(p.changes, c), p.bytes+len(c.key)+int(c.sum.size)
		if len(p.changes) < partChanges && p.bytes < partBytes {
			return nil
		}
		r.pass(p)
		sorted.step()
		endTurn()
		defer func() { endTurn = r.takeTurn() }()
		select {
		case p = <-r.free:
			*p = part{changes: p.changes[:0], records: p.records[:0], buffer: p.buffer[:0], read: p.read}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err == nil {
		r.pass(p)
	}
	return err
}

func (r *readAhead) pass(p *part) {
	r.unread <- p
	r.ordered <- p
}

func (p *part) keep(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	p.buffer = append(p.buffer, b...)
	return p.buffer[len(p.buffer)-len(b) : len(p.buffer) : len(p.buffer)]
}

// read gives each part that it takes a result.
func (r *readAhead) read(ctx context.Context) {
	versions, err := r.view.openVersions(ctx)
	if err == nil {
		defer func() { _ = versions.it.Close() }() // each lookup has returned its error
	}
	for p := range r.unread {
		if err == nil {
			err = r.fill(p, versions)
		}
		p.read <- err
	}
}

func (r *readAhead) fill(p *part, versions *versionReader) error {
	defer r.takeTurn()()
	var scratch [hashedRevisionLen]byte
	for i, c := range p.changes {
		if sorted := p.records[i]; sorted != nil && c.summed && sumOf(&scratch, c.rev, sorted) == c.sum {
			continue
		}
		raw, err := versions.at(c.historyRecord)
		if err == nil && c.summed && !r.view.store.readOnly {
			err = c.sum.check(&scratch, c.key, raw)
		}
		if err != nil {
			return err
		}
		p.records[i] = p.keep(raw)
	}
	return nil
}

// takeTurn lets only one of the listing, the reading and the delivery run, if there are two processors and a client has written.
// Go notices a request only on an idle processor, or after 10 ms, and a request has several such steps.
func (r *readAhead) takeTurn() (end func()) {
	if runtime.GOMAXPROCS(0) > 2 || r.view.store.Head().Current == r.view.head.Current {
		return func() {}
	}
	r.turn.Lock()
	return r.turn.Unlock
}

// deliver calls fn with the changes of a part.
func (r *readAhead) deliver(p *part, fn func(Change) error) error {
	defer r.takeTurn()()
	for i, c := range p.changes {
		if err := fn(c.with(p.records[i])); err != nil {
			return err
		}
	}
	return nil
}
