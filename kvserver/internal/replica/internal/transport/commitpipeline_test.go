package transport

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/test/support/wait"
)

// unansweredPipeline records the previous entry with its term, the number of entries and the commit index of each message.
type unansweredPipeline struct {
	raft.AppendPipeline
	mu   sync.Mutex
	sent string
}

func (p *unansweredPipeline) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent += fmt.Sprintf("[%d/%d +%d %d]", args.PrevLogEntry, args.PrevLogTerm, len(args.Entries), args.LeaderCommitIndex)
	return nil, nil
}

func (p *unansweredPipeline) Close() error { return nil }

func (p *unansweredPipeline) take() (sent string) {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	sent, p.sent = p.sent, ""
	return sent
}

func leaderAt(roundTrip time.Duration, commit *atomic.Uint64) *Transport {
	return &Transport{Config: Config{
		Metrics: metrics.NewReplica(nil), Stalled: func() bool { return false },
		RoundTrip: func(uint64) time.Duration { return roundTrip },
		CommitFor: func(_, _, last uint64) uint64 { return min(commit.Load(), last) },
	}}
}

func entryAfter(previous uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: previous, PrevLogTerm: 1, Entries: []*raft.Log{{Index: previous + 1, Term: 2}}}
}

func TestCommitFollowsItsEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var commit atomic.Uint64
		commit.Store(10)
		network, leader := &unansweredPipeline{}, leaderAt(time.Hour, &commit)
		p := leader.withCommits(network, 1, emptyAfter(entryAfter(9)))
		defer p.Close()
		raise := func(index uint64) { commit.Store(index); leader.SendCommit(index) }
		send := func(previous uint64) { _, _ = p.AppendEntries(entryAfter(previous), nil) }
		for _, step := range []struct {
			name string
			do   func()
			want string
		}{
			{"the last entry was sent before the pipeline", func() {}, "[10/2 +0 10]"},
			{"an entry before the leader's sync", func() { send(10) }, "[10/1 +1 10]"},
			{"the sync", func() { raise(11) }, "[11/2 +0 11]"},
			{"the commit on the leader", func() { raise(11) }, ""},
			{"a sync before the entry is sent", func() { raise(12) }, ""},
			{"that entry", func() { send(11) }, "[11/1 +1 12]"},
		} {
			step.do()
			if got := network.take(); got != step.want {
				t.Errorf("%s: sent %q, want %q", step.name, got, step.want)
			}
		}
	})
}

func TestRaftWaitsOnlyForOverdueAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := leaderAt(30*time.Millisecond, &atomic.Uint64{}).withCommits(&unansweredPipeline{}, 1, raft.AppendEntriesRequest{})
		defer p.Close()
		const travelling = 10
		for previous := range uint64(travelling) {
			_, _ = p.AppendEntries(entryAfter(previous), nil)
		}
		<-time.After(time.Second)
		sent := wait.Background(func() { _, _ = p.AppendEntries(entryAfter(travelling), nil) })
		for range travelling {
			if wait.ClosesSoon(sent) {
				t.Fatal("raft sends more to a follower that is behind")
			}
			p.noteAnswer()
		}
		wait.Closed(t, "the next message", sent)
	})
}
