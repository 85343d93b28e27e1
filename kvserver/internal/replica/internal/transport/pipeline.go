package transport

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/compressed"
)

// heldPipeline is raft's pipeline to a follower. It sends only messages that admit
// accepts, and shows an answer when release has returned.
type heldPipeline struct {
	raft.AppendPipeline
	admit   func(*raft.AppendEntriesRequest) error
	release func(raft.AppendFuture) error
	ready   chan raft.AppendFuture
	closed  chan struct{}
	closing sync.Once
}

func holdPipeline(
	pipeline raft.AppendPipeline, admit func(*raft.AppendEntriesRequest) error, release func(raft.AppendFuture) error,
) *heldPipeline {
	p := &heldPipeline{
		AppendPipeline: pipeline, admit: admit, release: release,
		ready: make(chan raft.AppendFuture), closed: make(chan struct{}),
	}
	go p.pass()
	return p
}

func (p *heldPipeline) pass() {
	for {
		select {
		case answered := <-p.AppendPipeline.Consumer():
			if p.release(answered) != nil {
				return // the member is stopping
			}
			select {
			case p.ready <- answered:
			case <-p.closed:
				return
			}
			// raft reads no answers after a rejection, but may send more and then wait forever.
			if !answered.Response().Success {
				_ = p.Close()
			}
		case <-p.closed:
			return
		}
	}
}

func awaitEntries(request *raft.AppendEntriesRequest, durable func(uint64) error) error {
	if len(request.Entries) == 0 {
		return nil
	}
	return durable(request.Entries[len(request.Entries)-1].Index)
}

// Consumer implements raft.AppendPipeline.
func (p *heldPipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// AppendEntries implements raft.AppendPipeline.
func (p *heldPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.admit(args); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(args, resp)
}

// Close implements raft.AppendPipeline.
func (p *heldPipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// openPipeline also reports whether the connection has agreed to compressed entries.
func (t *Transport) openPipeline(id raft.ServerID, route raft.ServerAddress) (raft.AppendPipeline, bool, error) {
	offered := &offer{route: route}
	if t.Compressed {
		// raft has no idle connection for a unique target, so it dials.
		route = raft.ServerAddress(fmt.Sprintf("%s %p", route, offered))
		t.layer.offers.Store(route, offered)
		defer t.layer.offers.Delete(route)
	}
	pipeline, err := t.NetworkTransport.AppendEntriesPipeline(id, route)
	return pipeline, offered.accepted, err
}

type boundedPipeline struct {
	raft.AppendPipeline
	takesCompressed bool
}

// AppendEntries implements raft.AppendPipeline.
func (p boundedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	bound(args, maxPipelinedBytes)
	if !p.takesCompressed {
		if err := compressed.Expand(args.Entries); err != nil {
			return nil, err
		}
	}
	return p.AppendPipeline.AppendEntries(args, resp)
}
