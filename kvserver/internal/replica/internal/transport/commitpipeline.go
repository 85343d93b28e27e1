package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// maxUnanswered is raft's own limit for the messages of a pipeline. It is reached only if they are all on their way.
const maxUnanswered = 128

// commitPipeline is the lowest layer of a pipeline, and has two jobs:
//
//   - It gives each message the newest commit index, and sends an empty message when there is a newer one.
//     That message waits for no answer, and cannot overtake its entries.
//   - It holds raft back while an earlier message is overdue, so that a slow follower gets few large messages.
//     A fixed number of messages would also hold back those that only travel.
type commitPipeline struct {
	raft.AppendPipeline
	transport      *Transport
	member         uint64
	wake, answered chan struct{}
	closed         chan struct{}
	closing        sync.Once
	told           atomic.Uint64 // the commit index of end

	sending sync.Mutex
	// end is an empty message that follows the last one. Its term is 0 if none was sent.
	end raft.AppendEntriesRequest

	mu      sync.Mutex
	open    []time.Time // when the messages without an answer were sent
	answers int
}

// SendCommit sends the result of Config.CommitFor to the followers whose commit index is below index. It does not wait.
func (t *Transport) SendCommit(index uint64) {
	for pipeline := range t.pipelines.Range {
		if p := pipeline.(*commitPipeline); p.told.Load() < index {
			signal(p.wake)
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// withCommits continues after end, the last message that the member has accepted. raft can send the last entry of a
// quiet cluster before it opens the pipeline, and the commit would then wait for CommitTimeout.
func (t *Transport) withCommits(pipeline raft.AppendPipeline, member uint64, end raft.AppendEntriesRequest) *commitPipeline {
	p := &commitPipeline{
		AppendPipeline: pipeline, transport: t, member: member, end: end,
		wake: make(chan struct{}, 1), answered: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	t.pipelines.Store(p, nil)
	go func() {
		defer t.pipelines.Delete(p)
		for {
			p.sendCommit()
			select {
			case <-p.wake:
			case <-p.closed:
				return
			}
		}
	}()
	return p
}

func (p *commitPipeline) sendCommit() {
	p.sending.Lock()
	defer p.sending.Unlock()
	args := p.end
	if args.LeaderCommitIndex == args.PrevLogEntry || p.transport.Stalled() {
		return
	}
	if p.raiseCommit(&args); args.LeaderCommitIndex > p.end.LeaderCommitIndex {
		_, _, _ = p.sendLocked(&args, &raft.AppendEntriesResponse{}) // raft meets an error with its next message
	}
}

func (p *commitPipeline) raiseCommit(args *raft.AppendEntriesRequest) {
	args.LeaderCommitIndex = max(args.LeaderCommitIndex, p.transport.CommitFor(p.member, args.Term, lastEntry(args)))
}

// sendLocked also returns how many messages were sent before.
func (p *commitPipeline) sendLocked(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, int, error) {
	p.end = emptyAfter(args)
	p.told.Store(args.LeaderCommitIndex)
	p.mu.Lock()
	before := p.answers + len(p.open)
	p.open = append(p.open, time.Now())
	p.mu.Unlock()
	p.transport.Metrics.Appends.Sent.Add(1)
	future, err := p.AppendPipeline.AppendEntries(args, resp)
	return future, before, err
}

// AppendEntries implements raft.AppendPipeline.
func (p *commitPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sending.Lock()
	p.raiseCommit(args)
	future, before, err := p.sendLocked(args, resp)
	p.sending.Unlock()
	for err == nil && p.overdue(before) {
		select {
		case <-p.answered:
		case <-p.closed:
			return nil, raft.ErrPipelineShutdown
		}
	}
	return future, err
}

// overdue reports whether one of the first messages has had the time for its way, and has no answer.
func (p *commitPipeline) overdue(first int) bool {
	patience := p.transport.RoundTrip(p.member) * 3 / 2
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.answers < first && time.Since(p.open[0]) >= patience
}

// noteAnswer is called for each answer, and for each message that has failed to get one.
func (p *commitPipeline) noteAnswer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open, p.answers = p.open[1:], p.answers+1
	signal(p.answered)
}

// Close implements raft.AppendPipeline.
func (p *commitPipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// lastEntry is the index up to which the follower has the leader's log if it accepts the message.
func lastEntry(args *raft.AppendEntriesRequest) uint64 {
	return args.PrevLogEntry + uint64(len(args.Entries))
}

// emptyAfter returns a message without entries that follows args.
func emptyAfter(args *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	next := *args
	if n := len(args.Entries); n > 0 {
		next.Entries, next.PrevLogEntry, next.PrevLogTerm = nil, args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	return next
}
