package transport

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/wait"
)

func newTransport(port *peerport.Port, member uint64) *Transport {
	return New(Config{
		Port: port, Self: member, Metrics: metrics.NewReplica(nil), Logger: hclog.NewNullLogger(),
		Detector: NewFailureDetector(), Patience: time.Second, Events: slog.New(slog.DiscardHandler),
		Stalled:   func() bool { return false },
		Durable:   func(uint64) error { return nil },
		Current:   func(uint64, raft.ServerID, raft.ServerAddress) bool { return false },
		View:      func() (uint64, uint64) { return 0, 0 },
		Committed: func() uint64 { return 0 },
		CommitFor: func(_, _, _ uint64) uint64 { return 0 },
		OnSynced:  func(_, _, _ uint64) {},
		RoundTrip: func(uint64) time.Duration { return 0 },
		Screen:    func(any) error { return nil },
		Adapt:     func(rpc raft.RPC, _ <-chan struct{}) raft.RPC { return rpc },
	})
}

func openTransport(t *testing.T, member uint64) *Transport {
	t.Helper()
	port, err := peerport.Listen([]string{loopback.Address(t)}, peerport.Config{Cluster: 1, Member: member, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	tr := newTransport(port, member)
	t.Cleanup(func() {
		_ = tr.Shut()
		_ = port.Close()
	})
	return tr
}

// Outside of a pipeline, too, an answer about entries is shown when the leader
// has them on its own disk, and one about none at once.
func TestAnswersWaitForTheOwnDisk(t *testing.T) {
	receiver, sender := openTransport(t, 1), openTransport(t, 2)
	disk := make(chan struct{})
	sender.Durable = func(index uint64) error {
		if index != 7 {
			t.Errorf("entry %d is waited for", index)
		}
		<-disk
		return nil
	}
	target := raftconfig.Address{PeerURLs: []string{"http://" + string(receiver.NetworkTransport.LocalAddr())}}.Encode()
	send := func(entries ...*raft.Log) <-chan struct{} {
		return wait.Background(func() {
			request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(sender.LocalAddr())}, Term: 1, Entries: entries}
			if err := sender.AppendEntries(raftconfig.ServerID(1), target, request, &raft.AppendEntriesResponse{}); err != nil {
				t.Error(err)
			}
		})
	}
	answer := func() {
		select {
		case rpc := <-receiver.Consumer():
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		case <-time.After(wait.Patience):
			t.Error("nothing arrived")
		}
	}
	sent := send()
	answer()
	wait.Closed(t, "an answer about no entries", sent)
	sent = send(&raft.Log{Index: 6, Term: 1}, &raft.Log{Index: 7, Term: 1})
	answer()
	if wait.ClosesSoon(sent) {
		t.Error("the answer did not wait")
	}
	close(disk)
	wait.Closed(t, "the answer", sent)
}

// Heartbeats must reach raft through its main loop: a handler that runs beside
// it lets a deposed leader stamp entries with another leader's term.
func TestHeartbeatsGoThroughTheMainLoop(t *testing.T) {
	receiver, sender := openTransport(t, 1), openTransport(t, 2)
	beside := make(chan raft.RPC, 1)
	receiver.SetHeartbeatHandler(func(rpc raft.RPC) {
		beside <- rpc
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	})
	target := raftconfig.Address{PeerURLs: []string{"http://127.0.0.1:1", "http://" + string(receiver.NetworkTransport.LocalAddr())}}.Encode()
	sent := make(chan error, 1)
	go func() {
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(sender.LocalAddr())}, Term: 1}
		sent <- sender.AppendEntries(raftconfig.ServerID(1), target, heartbeat, &raft.AppendEntriesResponse{})
	}()
	select {
	case rpc := <-receiver.Consumer():
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	case <-beside:
		t.Error("a heartbeat was handled beside raft's main loop")
	case <-time.After(wait.Patience):
		t.Fatal("no heartbeat arrived")
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
}

// While raft waits for the disk a leader's sign of life is answered all the same,
// to the leader that this member follows and to nobody else.
func TestSignsOfLifeAreAnsweredBesideTheDisk(t *testing.T) {
	receiver, sender := openTransport(t, 1), openTransport(t, 2)
	receiver.Patience = time.Millisecond
	receiver.View = func() (uint64, uint64) { return 7, 2 }
	incoming := receiver.Consumer() // nobody reads it
	target := raftconfig.Address{PeerURLs: []string{"http://" + string(receiver.NetworkTransport.LocalAddr())}}.Encode()
	send := func(leader, term uint64, entries ...*raft.Log) <-chan raft.AppendEntriesResponse {
		answered := make(chan raft.AppendEntriesResponse, 1)
		go func() {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(raftconfig.ServerID(leader)), Addr: []byte(raftconfig.ServerID(leader))}
			var answer raft.AppendEntriesResponse
			if err := sender.AppendEntries(raftconfig.ServerID(1), target, &raft.AppendEntriesRequest{RPCHeader: header, Term: term, Entries: entries}, &answer); err != nil {
				t.Error(err)
			}
			answered <- answer
		}()
		return answered
	}
	if answer := <-send(2, 7); !answer.Success || answer.Term != 7 {
		t.Errorf("the leader is answered %+v", answer)
	}
	for name, answered := range map[string]<-chan raft.AppendEntriesResponse{
		"another leader": send(3, 7), "another term": send(2, 8), "entries": send(2, 7, &raft.Log{Index: 1}),
	} {
		rpc := <-incoming // the three come in any order
		rpc.Respond(&raft.AppendEntriesResponse{Term: 99}, nil)
		defer func() {
			if answer := <-answered; answer.Term != 99 {
				t.Errorf("%s: answered beside raft: %+v", name, answer)
			}
		}()
	}
}

// A message has about a megabyte of entries, or a single larger one, and raft is
// shown what was sent.
func TestMessagesAreBounded(t *testing.T) {
	entry := func(size int) *raft.Log { return &raft.Log{Data: make([]byte, size)} }
	for name, test := range map[string]struct {
		entries []*raft.Log
		want    int
	}{
		"none":           {nil, 0},
		"small":          {[]*raft.Log{entry(1), entry(2), entry(3)}, 3},
		"as many as fit": {[]*raft.Log{entry(maxAppendBytes / 2), entry(maxAppendBytes / 2), entry(1)}, 2},
		"a large one":    {[]*raft.Log{entry(9 * maxAppendBytes), entry(1)}, 1},
		"a large second": {[]*raft.Log{entry(1), entry(9 * maxAppendBytes)}, 1},
	} {
		for i, each := range test.entries {
			each.Index = uint64(11 + i)
		}
		args := &raft.AppendEntriesRequest{PrevLogEntry: 10, Entries: test.entries, LeaderCommitIndex: 13}
		if bound(args, maxAppendBytes); len(args.Entries) != test.want {
			t.Errorf("%s: %d entries, want %d", name, len(args.Entries), test.want)
		}
		// What is committed above is not told: the follower may have other entries there.
		if want := uint64(10 + test.want); args.LeaderCommitIndex != want {
			t.Errorf("%s: entry %d is said to be committed, want %d", name, args.LeaderCommitIndex, want)
		}
	}
}

// A member that was started again is reached at once, though connections to it
// are kept from before.
func TestConnectionsFromBeforeAreReplaced(t *testing.T) {
	sender, receiver := openTransport(t, 2), openTransport(t, 1)
	target := raftconfig.Address{PeerURLs: []string{"http://" + string(receiver.NetworkTransport.LocalAddr())}}.Encode()
	vote := func() error {
		request := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 7}
		return sender.RequestVote(raftconfig.ServerID(1), target, request, &raft.RequestVoteResponse{})
	}
	incoming := receiver.Consumer()
	var votes sync.WaitGroup
	for range maxPool { // at a time, so that each has a connection
		votes.Go(func() {
			if err := vote(); err != nil {
				t.Error(err)
			}
		})
	}
	var asked []raft.RPC
	for range maxPool {
		asked = append(asked, <-incoming)
	}
	for _, rpc := range asked {
		rpc.Respond(&raft.RequestVoteResponse{}, nil)
	}
	votes.Wait()
	go func() { rpc := <-incoming; rpc.Respond(&raft.RequestVoteResponse{}, nil) }()
	sender.outgoing.mu.Lock()
	for each := range sender.outgoing.open {
		_ = each.Conn.Close()
	}
	sender.outgoing.mu.Unlock()
	if err := vote(); err != nil {
		t.Errorf("after the restart: %v", err)
	}
}

// A member that was down gets what is for it as soon as it is back, unless that
// is of no use any more.
func TestEntriesAreSentAgain(t *testing.T) {
	listen := func(address string, member uint64) *Transport {
		port, err := peerport.Listen([]string{address}, peerport.Config{Cluster: 1, Member: member, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		tr := newTransport(port, member)
		t.Cleanup(func() {
			_ = tr.Shut()
			_ = port.Close()
		})
		return tr
	}
	sender, address := listen("127.0.0.1:0", 2), loopback.Address(t)
	target := raftconfig.Address{PeerURLs: []string{"http://" + address}}.Encode()
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 7, PrevLogEntry: 1, PrevLogTerm: 1}
	if err := sender.AppendEntries(raftconfig.ServerID(1), target, request, &raft.AppendEntriesResponse{}); err == nil {
		t.Error("out of date, and nobody there: no error")
	}
	asked := make(chan uint64, 100)
	sender.Current = func(term uint64, id raft.ServerID, at raft.ServerAddress) bool {
		if id != raftconfig.ServerID(1) || at != target {
			t.Errorf("asked about %s at %s", id, at)
		}
		select {
		case asked <- term:
		default:
		}
		return true
	}
	sent := make(chan error, 1)
	go func() {
		sent <- sender.AppendEntries(raftconfig.ServerID(1), target, request, &raft.AppendEntriesResponse{})
	}()
	for range 2 { // it has failed twice
		if term := <-asked; term != 7 {
			t.Errorf("asked about term %d", term)
		}
	}
	if err := sender.AppendEntries(raftconfig.ServerID(1), target, &raft.AppendEntriesRequest{Term: 7}, &raft.AppendEntriesResponse{}); err == nil {
		t.Error("a sign of life to nobody: no error")
	}
	receiver := listen(address, 1)
	select {
	case rpc := <-receiver.Consumer():
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	case err := <-sent:
		t.Fatalf("given up: %v", err)
	case <-time.After(wait.Patience):
		t.Fatal("nothing arrived")
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}

	stopped := make(chan struct{})
	sender.Stopped = stopped
	nowhere := raftconfig.Address{PeerURLs: []string{"http://" + loopback.Address(t)}}.Encode()
	sender.Current = func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	go func() {
		sent <- sender.AppendEntries(raftconfig.ServerID(1), nowhere, request, &raft.AppendEntriesResponse{})
	}()
	close(stopped)
	if err := <-sent; err == nil {
		t.Error("a member that stops goes on sending")
	}
}

// Members that listen on the same address, as 0.0.0.0:2380 is on every machine,
// are not the same candidate: raft would vote for both of them in one term.
func TestCandidatesAreToldApartByTheirIDs(t *testing.T) {
	port, err := peerport.Listen([]string{"127.0.0.1:0"}, peerport.Config{Cluster: 1, Member: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	seen := map[string]bool{}
	for _, member := range []uint64{1, 2} {
		tr := newTransport(port, member)
		defer tr.Shut()
		seen[string(tr.EncodePeer(raftconfig.ServerID(member), tr.LocalAddr()))] = true
		seen[string(tr.LocalAddr())] = true
	}
	if len(seen) != 2 || !seen["1"] || !seen["2"] {
		t.Errorf("two members call themselves %v", seen)
	}
}
