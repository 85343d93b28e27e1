// Package transport carries raft's messages over the peer port, and detects a failed leader.
package transport

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/plant"
	"muster/kvserver/internal/replica/internal/raftconfig"
)

// errStalled ends the replication to followers while this leader's disk does not
// respond.
var errStalled = errors.New("this member does not act as leader because its disk does not respond")

// Transport is raft's network transport with these changes:
//
//   - SetHeartbeatHandler is not forwarded. The handler would run on the transport's
//     goroutine and change raft's term and state while raft's main goroutine uses
//     them, so that committed logs diverge when a member stalls
//     (hashicorp/raft#695). Heartbeats go through raft's main goroutine instead and
//     may wait behind a disk write.
//   - While a write to the local log hangs, this member sends nothing as the leader.
//     raft's heartbeats do not need the disk, so a leader that can no longer commit
//     would otherwise stay the leader forever.
//   - A member identifies itself by its ID, not by its listen address. That address
//     may be the same on all members, for example 0.0.0.0:2380. raft takes
//     candidates with the same address for one candidate and would vote for both of
//     them.
//   - A message from the leader to a member that is down is sent again until it
//     arrives or is outdated. raft itself doubles its wait after every failure, and
//     would ignore a member that comes back or joins for ten seconds.
//   - raft sees the answer of a follower only when the entries that it confirms are
//     synced here, too; see raftlog.Log.AwaitDurable.
//   - This member can send messages to its own raft; see Inbox.
//   - A snapshot or entries that arrive late or twice do no harm; see Config.Adapt.
//   - A snapshot that holds raft up is interrupted; see arrival.
//   - A follower receives each new commit index at once; see commitPipeline.
//   - A commit does not wait for the sync of the entries that come with it; see commitAhead.
//   - A leader cannot overwrite applied entries; see Config.Screen.
//   - A leader's heartbeat is answered here when raft cannot answer it because it
//     waits for the disk. The leader only wants to know whether this member runs and
//     follows it. raft's state is read and not changed.
type Transport struct {
	*raft.NetworkTransport
	*outgoing
	followers
	Config

	pipelines sync.Map // the open *commitPipeline as keys
	layer     *streamLayer
	catchUps  catchUps
	arrivals  []*arrival   // belongs to receive
	receiving atomic.Int32 // the number of snapshots that arrive
	incoming  chan raft.RPC
	consuming sync.Once
	closed    chan struct{}
	shutting  sync.Once
}

// Config connects a Transport to its member. All fields are required.
type Config struct {
	Port     *peerport.Port
	Self     uint64
	Metrics  *metrics.Replica
	Logger   hclog.Logger // for raft
	Events   *slog.Logger
	Detector *FailureDetector
	// Compressed says that the entries of this member can be compressed.
	Compressed bool
	// Stopped is closed when the member stops.
	Stopped <-chan struct{}
	// Election is the election timeout. Patience is how long a heartbeat waits for raft.
	Election, Patience time.Duration
	// Stalled reports whether a write to the local disk hangs.
	Stalled func() bool
	// Durable returns once the local log has synced up to the index.
	Durable func(index uint64) error
	// Current reports whether this member is still the leader of the term, and the other
	// member still has this address.
	Current func(term uint64, id raft.ServerID, address raft.ServerAddress) bool
	// View returns this member's term and the leader that it follows, 0 for none.
	View func() (term, leader uint64)
	// Committed returns this member's commit index.
	Committed func() uint64
	// CommitFor returns the commit index for a message of the term to a member, which ends at the entry last.
	CommitFor func(member, term, last uint64) uint64
	// OnSynced is called when a member has confirmed the leader's log up to an index.
	OnSynced func(member, term, index uint64)
	// RoundTrip returns the time that the network takes to a member and back.
	RoundTrip func(member uint64) time.Duration
	// Entry reads the local log.
	Entry func(index uint64, entry *raft.Log) error
	// Screen returns an error for a message that raft must not get.
	Screen func(command any) error
	// Adapt returns what raft gets for a message of another member. Shut closes closed.
	Adapt func(rpc raft.RPC, closed <-chan struct{}) raft.RPC
}

// New returns a transport that accepts raft's connections on the peer port.
func New(config Config) *Transport {
	layer := &streamLayer{Listener: config.Port.Listener(peerport.Raft), port: config.Port, outgoing: newOutgoing()}
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  layer,
			MaxPool: maxPool,
			Timeout: requestTimeout,
			Logger:  config.Logger,

			MaxRPCsInFlight: maxUnanswered,
		}),
		outgoing: layer.outgoing,
		layer:    layer,
		Config:   config,
		incoming: make(chan raft.RPC),
		closed:   make(chan struct{}),
	}
}

// Inbox takes messages that this member sends to its own raft.
func (t *Transport) Inbox() chan<- raft.RPC { return t.incoming }

// resendInterval is how often a message to a member that is down is sent again.
const resendInterval = 200 * time.Millisecond

// maxPool is how many idle connections to a member are kept.
const maxPool = 4

// retryClosed repeats a request at once when its connection was closed. raft keeps
// connections, and notices only when it uses them that the member was restarted. All
// requests of raft but snapshots may arrive twice.
func retryClosed(request func() error) error {
	for try := 0; ; try++ {
		err := request()
		var network *net.OpError
		ended := errors.Is(err, io.EOF) || errors.As(err, &network) && network.Op != "dial" && !network.Timeout()
		if !ended || try == maxPool {
			return err
		}
	}
}

// receive passes on what other members send. Of each connection there is one
// message at a time, which waits for its answer.
func (t *Transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if _, isAppend := rpc.Command.(*raft.AppendEntriesRequest); isAppend {
				t.Metrics.Appends.Received.Add(1)
			}
			if err := t.Screen(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			term, _ := t.View()
			t.Detector.observe(rpc.Command, term)
			rpc = t.trackSnapshots(rpc, term)
			body := rpc.Reader
			rpc = t.Adapt(rpc, t.closed)
			if commit := t.commitAhead(rpc.Command, term); commit != nil {
				go t.deliverAfter(commit, rpc)
				continue
			}
			select {
			case t.incoming <- rpc:
			default: // raft is busy
				go t.deliver(rpc, body)
			}
		case <-t.closed:
			return
		}
	}
}

// longestWait is how long a message waits for raft. Its sender has given up before, and has sent
// another one, so a member whose disk hangs would collect them without end.
const longestWait = 2 * requestTimeout

var errBusy = errors.New("the member takes no messages, probably because its disk does not respond")

// deliver waits until raft takes a message. body is that of a snapshot, or nil.
func (t *Transport) deliver(rpc raft.RPC, body io.Reader) {
	outdated := time.After(longestWait)
	var late <-chan time.Time
	heartbeat, isAppend := rpc.Command.(*raft.AppendEntriesRequest)
	if isAppend && isHeartbeat(heartbeat) {
		timer := time.NewTimer(t.Patience)
		defer timer.Stop()
		late = timer.C
	}
	for {
		select {
		case t.incoming <- rpc:
			return
		case <-outdated:
			if body != nil { // the connection would take it for the next message
				_, _ = io.Copy(io.Discard, body)
			}
			rpc.Respond(nil, errBusy)
			return
		case <-late:
			if term, leader := t.View(); term == heartbeat.Term && string(raftconfig.ServerID(leader)) == string(heartbeat.ID) {
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: heartbeat.RPCHeader, Term: heartbeat.Term, Success: true}, nil)
				return
			}
		case <-t.closed:
			return
		}
	}
}

// isHeartbeat reports whether a message is a heartbeat. raft sends heartbeats in
// parallel to the entries, without an index.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC {
	t.consuming.Do(func() { go t.receive() })
	return t.incoming
}

// LocalAddr implements raft.Transport; see the type.
func (t *Transport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(raftconfig.ServerID(t.Self))
}

// EncodePeer implements raft.Transport; see the type.
func (t *Transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// SetHeartbeatHandler implements raft.Transport; see the type.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	if plant.HeartbeatFastPath {
		t.NetworkTransport.SetHeartbeatHandler(handle)
	}
}

// Close does nothing, so that a raft instance can be replaced by another one
// on the same transport; Shut closes it.
func (t *Transport) Close() error { return nil }

// Shut closes the transport for good.
func (t *Transport) Shut() error {
	t.shutting.Do(func() { close(t.closed) })
	return t.NetworkTransport.Close()
}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	for {
		err := t.AppendOnce(id, target, args, resp)
		// raft itself repeats heartbeats often enough.
		if err == nil || isHeartbeat(args) || !t.awaitResend(args.Term, id, target) {
			return err
		}
	}
}

// awaitResend waits until a message of the term can be sent again. It returns false if the
// message is outdated.
func (t *Transport) awaitResend(term uint64, id raft.ServerID, target raft.ServerAddress) bool {
	if !t.Current(term, id, target) {
		return false
	}
	select {
	case <-time.After(resendInterval):
		return true
	case <-t.Stopped:
		return false
	}
}

// AppendOnce is AppendEntries for a message that is useful now or not at all.
func (t *Transport) AppendOnce(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.Stalled() {
		if len(args.Entries) == 0 {
			t.Metrics.HeartbeatFailures.Inc()
		}
		return errStalled
	}
	t.extend(args, maxAppendBytes)
	bound(args, maxAppendBytes)
	// raft chooses the connection later, and the member may have restarted without compression by then.
	if err := compressed.Expand(args.Entries); err != nil {
		return err
	}
	if err := t.holdRemoval(id, args); err != nil {
		return err
	}
	t.Metrics.Appends.Sent.Add(1)
	t.note(id, args, nil)
	err := retryClosed(func() error { return t.NetworkTransport.AppendEntries(id, raftconfig.Route(id, target), args, resp) })
	if member, unnamed := raftconfig.MemberID(id); err != nil && unnamed == nil {
		t.Metrics.Peers.Failed(member)
	}
	if err != nil {
		return err
	}
	t.noteAnswer(id, args, resp)
	return awaitEntries(args, t.Durable)
}

// removalCheck is how often holdRemoval reads the commit index.
const removalCheck = 5 * time.Millisecond

// holdRemoval waits until an entry that removes the receiver is committed, which does not need the
// receiver. If it alone had the entry, it would neither stand for election nor vote for the shorter
// logs of the others, whose quorum still counts it.
func (t *Transport) holdRemoval(id raft.ServerID, args *raft.AppendEntriesRequest) error {
	isReceiver := func(server raft.Server) bool { return server.ID == id }
	for _, entry := range args.Entries {
		// An entry of an earlier term can precede the receiver's addition, and need it for a commit.
		if entry.Type != raft.LogConfiguration || entry.Term != args.Term || slices.ContainsFunc(raft.DecodeConfiguration(entry.Data).Servers, isReceiver) {
			continue
		}
		for t.Committed() < entry.Index {
			if term, leader := t.View(); term != args.Term || leader != t.Self {
				return raft.ErrLeadershipLost
			}
			select {
			case <-time.After(removalCheck):
			case <-t.Stopped:
				return errStopping
			}
		}
	}
	return nil
}

// noteAnswer records what a member has confirmed. With more than three voters, that can complete another member's quorum.
func (t *Transport) noteAnswer(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	t.note(id, args, resp)
	if member, err := raftconfig.MemberID(id); err == nil && resp.Success && len(args.Entries) > 0 {
		t.OnSynced(member, args.Term, lastEntry(args))
		t.SendCommit(lastEntry(args))
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	member, err := raftconfig.MemberID(id)
	if err != nil {
		return nil, err
	}
	network, takesCompressed, err := t.openPipeline(id, raftconfig.Route(id, target))
	if err != nil {
		return nil, err
	}
	commits := t.withCommits(network, member, t.lastAccepted(id))
	admit := func(args *raft.AppendEntriesRequest) error {
		if t.Stalled() {
			return errStalled
		}
		t.extend(args, maxPipelinedBytes)
		return t.holdRemoval(id, args)
	}
	release := func(answered raft.AppendFuture) error {
		commits.noteAnswer()
		if answered.Error() == nil {
			t.noteAnswer(id, answered.Request(), answered.Response())
		}
		return awaitEntries(answered.Request(), t.Durable)
	}
	held := holdPipeline(boundedPipeline{commits, takesCompressed}, admit, release)
	return &quietPipeline{AppendPipeline: eagerPipeline{held, t}, repeat: t.Election}, nil
}

const (
	// maxAppendBytes bounds the entries of one message, unless a single one is
	// larger; etcd's number. raft counts them only, and 64 may be 64 MiB.
	maxAppendBytes = 1 << 20
	// maxPipelinedBytes is more than a leader appends before raft sends again.
	// Entries beyond it that are not committed wait for the next entry, or for CommitTimeout.
	maxPipelinedBytes = 4 * maxAppendBytes
)

// bound limits the size of a message. raft continues after the last entry that is in
// it.
//
// It also limits the commit index to that entry, or to the previous one if there is none: the
// follower would otherwise treat the entries of its own log above it as committed.
func bound(args *raft.AppendEntriesRequest, most int) {
	size := 0
	for i, entry := range args.Entries {
		if size += compressed.PlainSize(entry); size > most && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
	}
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, lastEntry(args))
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.RequestVote(id, raftconfig.Route(id, target), args, resp) })
}

// errElecting stops an election by raft's own timer while another election is in
// progress.
var errElecting = errors.New("another election is in progress")

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.Detector.Electing(t.Election) {
		return errElecting
	}
	return retryClosed(func() error { return t.NetworkTransport.RequestPreVote(id, raftconfig.Route(id, target), args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.TimeoutNow(id, raftconfig.Route(id, target), args, resp) })
}
