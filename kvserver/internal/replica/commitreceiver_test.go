package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/wait"
)

// recordingTransport keeps the messages that only tell of a commit.
type recordingTransport struct {
	raft.Transport
	notified chan notification
}

type notification struct {
	to raft.ServerID
	raft.AppendEntriesRequest
}

func (r *recordingTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := r.Transport.AppendEntries(id, target, request, response)
	if err == nil && response.Success {
		select {
		case r.notified <- notification{id, *request}:
		default:
		}
	}
	return err
}

// The follower whose client waits is told of the commit by the answer to what
// it forwarded.
func TestAnswerCarriesTheCommit(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, follower := c.members[c.leader()], c.follower()
	c.put(follower, "k", "v")
	receiver := c.members[follower].commitReceiver
	wait.Eventually(t, "the follower to receive the commit", func() bool {
		receiver.mu.Lock()
		defer receiver.mu.Unlock()
		n := receiver.newest
		return n.leader == leader.Member() && n.term == leader.Status().Term && n.index > 0 && n.index <= leader.Status().Committed
	})
}

// Those whose clients did not ask are told soon, when raft has not done it.
func TestFollowersAreNotifiedOfCommits(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	at := c.leader()
	leader := c.members[at]
	recording := &recordingTransport{leader.transport, make(chan notification, 16)}
	leader.commitNotifier.mu.Lock()
	leader.commitNotifier.transport = recording
	leader.commitNotifier.mu.Unlock()
	told := map[raft.ServerID]bool{}
	wait.Eventually(t, "a notification to each follower", func() bool {
		c.put(at, "k", "v")
		select {
		case p := <-recording.notified:
			told[p.to] = true
			if len(p.Entries) != 0 || p.LeaderCommitIndex != p.PrevLogEntry || p.LeaderCommitIndex > leader.Status().Committed || p.PrevLogTerm != leader.Status().Term {
				t.Errorf("notified %+v", p)
			}
		case <-time.After(testElection):
		}
		return len(told) == 2
	})
}

func TestNotificationWaitsOnlyForAnExpectedEntry(t *testing.T) {
	for more, want := range map[bool]time.Duration{false: 0, true: notifyDelay} {
		synctest.Test(t, func(t *testing.T) {
			began, sent := time.Now(), make(chan time.Duration)
			n := &commitNotifier{
				ctx: t.Context(), pending: map[uint64]uint64{}, known: map[uint64]uint64{3: 7},
				others: func() []uint64 { return []uint64{2, 3} },
				locate: func(uint64) (raftconfig.Address, error) {
					sent <- time.Since(began)
					return raftconfig.Address{}, errUnknownMember
				},
			}
			n.notifyAll(7, more)
			if got := <-sent; got != want {
				t.Errorf("more entries are expected: %t; the follower receives the commit index after %v, want %v", more, got, want)
			}
		})
	}
}

// A commit waits until its entry has arrived, and is passed to raft once.
func TestCommitIsPassedToRaft(t *testing.T) {
	for name, test := range map[string]struct {
		committed uint64
		answers   []raft.RPCResponse
	}{
		"raft knows already":     {committed: 7},
		"taken at once":          {answers: []raft.RPCResponse{{Response: &raft.AppendEntriesResponse{Term: 3, Success: true}}}},
		"the entry is under way": {answers: []raft.RPCResponse{{Response: &raft.AppendEntriesResponse{Term: 3}}, {Response: &raft.AppendEntriesResponse{Term: 3, Success: true}}}},
		"another term has begun": {answers: []raft.RPCResponse{{Response: &raft.AppendEntriesResponse{Term: 4}}}},
		"raft refuses":           {answers: []raft.RPCResponse{{Error: errors.New("no")}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			incoming, room := make(chan raft.RPC, 1), make(chan struct{})
			l := newCommitReceiver(func() uint64 { return test.committed }, func(context.Context) { <-room }, incoming)
			l.receive(commit{leader: 1, term: 3, index: 5})
			l.receive(commit{leader: 1, term: 3, index: 7})
			l.receive(commit{leader: 2, term: 2, index: 9})
			go l.run(t.Context())
			if synctest.Wait(); len(incoming) > 0 {
				t.Errorf("%s: raft gets a commit during a long apply", name)
			}
			close(room)
			for i, answer := range test.answers {
				if synctest.Wait(); len(incoming) == 0 {
					t.Fatalf("%s: message %d does not come at once", name, i)
				}
				rpc := <-incoming
				if c, ok := commitOf(rpc.Command.(*raft.AppendEntriesRequest)); !ok || c != (commit{leader: 1, term: 3, index: 7}) {
					t.Errorf("%s: message %d is %+v", name, i, rpc.Command)
				}
				rpc.Respond(answer.Response, answer.Error)
				l.retry()
			}
			if synctest.Wait(); len(incoming) > 0 {
				t.Errorf("%s: one message too many: %+v", name, (<-incoming).Command)
			}
		})
	}
}

// A batch whose leader is lost, or which it refuses, is told apart by request.
func TestPick(t *testing.T) {
	batch := []proposal{{origin: 0}, {origin: 1}, {origin: 2}}
	picked, rest := pick(batch, []uint32{2, 0, 9})
	if len(picked) != 2 || picked[0].origin != 0 || picked[1].origin != 2 || len(rest) != 1 || rest[0].origin != 1 {
		t.Errorf("picked %v, left %v", picked, rest)
	}
}
