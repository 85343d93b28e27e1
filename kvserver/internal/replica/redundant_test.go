package replica

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

// silence stops the raft of a leader, so that a test can send its messages. It returns their header and term.
func (m *testMember) silence(t *testing.T) (raft.RPCHeader, uint64) {
	t.Helper()
	term := m.currentRaft().CurrentTerm()
	if err := m.currentRaft().Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(raftconfig.ServerID(m.Member())), Addr: []byte(m.transport.LocalAddr())}, term
}

func (m *testMember) target() (raft.ServerID, raft.ServerAddress) {
	return raftconfig.ServerID(m.config.Self.ID), raftconfig.Address{PeerURLs: m.config.Self.PeerURLs}.Encode()
}

// The leader and one follower have the writes. Then the follower gets a snapshot from before them,
// and the leader is lost.
func TestLateSnapshotDeletesNoConfirmedEntry(t *testing.T) {
	t.Parallel()
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprint("the follower has a later snapshot: ", compacted), func(t *testing.T) {
			c := startCluster(t, 3)
			i := c.leader()
			others := c.followers(i)
			leader, follower := c.members[i], c.members[others[0]]
			c.fill(i, 5, "old")
			listed, err := leader.snapshots.List()
			if err != nil {
				t.Fatal(err)
			}
			meta, stream, err := leader.snapshots.Open(listed[0].ID)
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()
			c.linearize(others[1])
			c.stop(others[1])
			c.fill(i, 5, "new")
			if compacted {
				c.cutLog(others[0])
			}

			header, term := leader.silence(t)
			request := &raft.InstallSnapshotRequest{
				RPCHeader: header, Term: term, SnapshotVersion: meta.Version, LastLogIndex: meta.Index, LastLogTerm: meta.Term,
				Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
			}
			var response raft.InstallSnapshotResponse
			id, address := follower.target()
			if err := leader.transport.InstallSnapshot(id, address, request, &response, stream); err != nil || !response.Success {
				t.Errorf("the answer to the snapshot is %+v, %v", response, err)
			}
			c.stop(i)

			c.start(others[1])
			c.put(others[1], "after", "v")
			for k := range 5 {
				if got := c.members[others[1]].value(fmt.Sprint("k", k)); got != "new" {
					t.Errorf("k%d is %q: an acknowledged write is lost", k, got)
				}
			}
		})
	}
}

// The leader did not get the answer to the first entries after a snapshot.
func TestEntriesAfterASnapshotMayArriveAgain(t *testing.T) {
	t.Parallel()
	c, learner := newLearner(t)
	c.joined(learner)
	c.fallBehind(learner)
	c.heal()
	leader, m := c.members[0], c.members[learner]
	wait.Eventually(t, "the snapshot", func() bool { return m.value("k19") == "new" })
	c.mustCatchUp(learner, "new", "one entry")
	c.mustCatchUp(learner, "new", "two entries")

	header, term := leader.silence(t)
	index, indexTerm := m.snapshots.Position()
	if first, err := m.log.FirstIndex(); err != nil || first != index+1 {
		t.Fatalf("the log begins at %d (%v), and the snapshot ends at %d", first, err, index)
	}
	sent, err := leader.Committed(index, 1<<20)
	if err != nil || len(sent) < 2 {
		t.Fatalf("the leader has %d entries after the snapshot: %v", len(sent), err)
	}
	for _, test := range []struct {
		name    string
		entries []*raft.Log
		want    bool
	}{
		{"one entry", sent[:1], true},
		{"two entries", sent[:2], true},
		{"entries of a different term", testlog.Commands(term+1, index+1, index+2), false}, // last: the member stops
	} {
		request := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: index, PrevLogTerm: indexTerm, Entries: test.entries}
		var response raft.AppendEntriesResponse
		id, address := m.target()
		if err := leader.transport.AppendEntries(id, address, request, &response); (err == nil) != test.want || response.Success != test.want {
			t.Errorf("%s: accepted is %v (%v), want %v", test.name, response.Success, err, test.want)
		}
	}
}

func TestAnchorAt(t *testing.T) {
	const previous, last = 10, 13
	for _, test := range []struct{ first, want uint64 }{
		{0, previous}, // an empty log
		{5, previous},
		{10, previous},
		{11, 11},
		{13, 13},
		{14, previous},
	} {
		request := &raft.AppendEntriesRequest{PrevLogEntry: previous, PrevLogTerm: 1, Entries: testlog.Commands(2, previous+1, last)}
		anchorAt(request, test.first)
		wantTerm := uint64(2)
		if test.want == previous {
			wantTerm = 1
		}
		if request.PrevLogEntry != test.want || request.PrevLogTerm != wantTerm || uint64(len(request.Entries)) != last-test.want {
			t.Errorf("log from %d: %d entries after index %d of term %d, want them after %d of term %d",
				test.first, len(request.Entries), request.PrevLogEntry, request.PrevLogTerm, test.want, wantTerm)
		}
	}
}
