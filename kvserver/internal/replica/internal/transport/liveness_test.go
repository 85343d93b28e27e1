package transport

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/wait"
)

// answering returns member 1, whose raft is a function, and its address.
func answering(t *testing.T, answer func(raft.RPC) (any, error)) (*Transport, raft.ServerAddress) {
	receiver := openTransport(t, 1)
	go func() {
		for {
			select {
			case rpc := <-receiver.Consumer():
				rpc.Respond(answer(rpc))
			case <-t.Context().Done():
				return
			}
		}
	}()
	return receiver, raftconfig.Address{PeerURLs: []string{"http://" + string(receiver.NetworkTransport.LocalAddr())}}.Encode()
}

func reject(raft.RPC) (any, error) { return &raft.AppendEntriesResponse{}, nil }

func TestPipelineEndsAfterARejection(t *testing.T) {
	_, target := answering(t, reject)
	pipeline, err := openTransport(t, 2).AppendEntriesPipeline("1", target)
	if err != nil {
		t.Fatal(err)
	}
	defer pipeline.Close()
	go func() { <-pipeline.Consumer() }()
	wait.Closed(t, "an error for the sender", wait.Background(func() {
		for err == nil {
			_, err = pipeline.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5}, &raft.AppendEntriesResponse{})
		}
	}))
}

func TestMemberGetsItsRemovalAfterTheCommit(t *testing.T) {
	_, target := answering(t, reject)
	sender := openTransport(t, 2)
	var committed, leader atomic.Uint64
	sender.Committed, sender.View = committed.Load, func() (uint64, uint64) { return 1, leader.Load() }
	send := func(remaining raft.ServerID) error {
		entry := &raft.Log{Index: 6, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: remaining}}})}
		return sender.AppendEntries("1", target, &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, Entries: []*raft.Log{entry}}, &raft.AppendEntriesResponse{})
	}
	if err := send("1"); err != nil {
		t.Errorf("the removal of another member: %v", err)
	}
	if err := send("2"); !errors.Is(err, raft.ErrLeadershipLost) {
		t.Errorf("a deposed leader: %v", err)
	}
	leader.Store(2)
	sent := wait.Background(func() {
		if err := send("2"); err != nil {
			t.Error(err)
		}
	})
	if wait.ClosesSoon(sent) {
		t.Error("the removal was sent before its commit")
	}
	committed.Store(6)
	wait.Closed(t, "the removal", sent)
}

func TestFailedSnapshotWaitsForTheMember(t *testing.T) {
	var messages atomic.Int32
	receiver, target := answering(t, func(rpc raft.RPC) (any, error) {
		if rpc.Reader != nil {
			_, _ = io.Copy(io.Discard, rpc.Reader)
		}
		if probe, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && isHeartbeat(probe) {
			t.Error("a member whose disk hangs would answer this, and get one snapshot after the other")
		}
		if messages.Add(1) < 3 {
			return nil, errors.New("not yet")
		}
		return &raft.InstallSnapshotResponse{Success: true}, nil
	})
	sender := openTransport(t, 2)
	sender.Current = func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	for _, want := range []bool{false, true} {
		request := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ID: []byte("2")}, Term: 1, LastLogIndex: 9, Size: 4}
		if err := sender.InstallSnapshot("1", target, request, &raft.InstallSnapshotResponse{}, strings.NewReader("data")); (err == nil) != want {
			t.Errorf("%v, want success to be %v", err, want)
		}
	}
	counted := &receiver.Metrics.Peers
	if failed, received := testutil.ToFloat64(counted.SnapshotReceiveFailed.WithLabelValues("2")), testutil.ToFloat64(counted.SnapshotsReceived.WithLabelValues("2")); failed != 1 || received != 1 {
		t.Errorf("%v snapshots failed and %v were received, want 1 and 1", failed, received)
	}
}

func TestMessagesDoNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hanging := &Transport{Config: Config{View: func() (uint64, uint64) { return 1, 2 }}}
		snapshot := strings.NewReader("data")
		for command, body := range map[any]io.Reader{
			&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5}: nil,
			&raft.AppendEntriesRequest{Term: 2}:                  nil,
			&raft.RequestVoteRequest{}:                           nil,
			&raft.InstallSnapshotRequest{}:                       snapshot,
		} {
			answers := make(chan raft.RPCResponse, 1)
			hanging.deliver(raft.RPC{Command: command, RespChan: answers}, body)
			if answer := <-answers; !errors.Is(answer.Error, errBusy) {
				t.Errorf("%T is answered with %+v", command, answer)
			}
		}
		if snapshot.Len() > 0 {
			t.Error("the snapshot is left on the connection")
		}
	})
}
