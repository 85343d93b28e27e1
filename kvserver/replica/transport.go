package replica

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"muster/kvserver/metrics"
	"muster/kvserver/peerport"
)

// errStalled ends the replication to followers while this leader's disk does not
// respond.
var errStalled = errors.New("this member does not act as leader because its disk does not respond")

// transport is raft's network transport with these changes:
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
//     synced here, too; see lateSync.
//   - This member can send messages to its own raft; see commitReceiver.
//   - A snapshot or entries that arrive late or twice do no harm; see redundant.
//   - A leader cannot overwrite applied entries; see historyCheck.
//   - A leader's heartbeat is answered here when raft cannot answer it because it
//     waits for the disk. The leader only wants to know whether this member runs and
//     follows it. raft's state is read and not changed.
type transport struct {
	*raft.NetworkTransport
	*outgoing
	self    raft.ServerID
	stalled func() bool
	durable func(index uint64) error // returns once the local log has synced up to there
	metrics *metrics.Replica
	// current reports whether this member is still the leader of the term, and the
	// member still has this address.
	current  func(term uint64, id raft.ServerID, address raft.ServerAddress) bool
	stopped  <-chan struct{}
	detector *failureDetector
	// view returns this member's term and the leader that it follows, 0 for none.
	view func() (term, leader uint64)
	// election is the election timeout. patience is how long a heartbeat waits for
	// raft.
	election, patience time.Duration
	// onCommitSent, unless nil, is called when a commit index was sent to a member.
	onCommitSent func(member, index uint64)
	// screen returns an error for a message that raft must not get.
	screen func(command any) error
	// adapt returns what raft gets for a message of another member.
	adapt     func(raft.RPC) raft.RPC
	incoming  chan raft.RPC
	consuming sync.Once
	closed    chan struct{}
	shutting  sync.Once
}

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

func newTransport(port *peerport.Port, self uint64, counts *metrics.Replica, logger hclog.Logger, stalled func() bool, durable func(uint64) error) *transport {
	layer := &streamLayer{Listener: port.Listener(peerport.Raft), port: port, outgoing: newOutgoing()}
	t := &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  layer,
			MaxPool: maxPool,
			Timeout: requestTimeout,
			Logger:  logger,
		}),
		outgoing: layer.outgoing,
		self:     serverID(self),
		stalled:  stalled,
		durable:  durable,
		metrics:  counts,
		current:  func(uint64, raft.ServerID, raft.ServerAddress) bool { return false },
		detector: newFailureDetector(),
		view:     func() (uint64, uint64) { return 0, 0 },
		screen:   func(any) error { return nil },
		adapt:    func(rpc raft.RPC) raft.RPC { return rpc },
		patience: time.Second,
		incoming: make(chan raft.RPC),
		closed:   make(chan struct{}),
	}
	return t
}

// receive passes on what other members send. Of each connection there is one
// message at a time, which waits for its answer.
func (t *transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if _, isAppend := rpc.Command.(*raft.AppendEntriesRequest); isAppend {
				t.metrics.Appends.Received.Add(1)
			}
			if err := t.screen(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			term, _ := t.view()
			t.detector.observe(rpc.Command, term)
			rpc = t.adapt(rpc)
			select {
			case t.incoming <- rpc:
			default: // raft is busy
				go t.deliver(rpc)
			}
		case <-t.closed:
			return
		}
	}
}

func (t *transport) deliver(rpc raft.RPC) {
	var late <-chan time.Time
	heartbeat, isAppend := rpc.Command.(*raft.AppendEntriesRequest)
	if isAppend && isHeartbeat(heartbeat) {
		timer := time.NewTimer(t.patience)
		defer timer.Stop()
		late = timer.C
	}
	for {
		select {
		case t.incoming <- rpc:
			return
		case <-late:
			if term, leader := t.view(); term == heartbeat.Term && string(serverID(leader)) == string(heartbeat.ID) {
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
func (t *transport) Consumer() <-chan raft.RPC {
	t.consuming.Do(func() { go t.receive() })
	return t.incoming
}

// LocalAddr implements raft.Transport; see the type.
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.self) }

// EncodePeer implements raft.Transport; see the type.
func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// SetHeartbeatHandler implements raft.Transport; see the type.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	if !heartbeatsThroughMainLoop {
		t.NetworkTransport.SetHeartbeatHandler(handle)
	}
}

// Close does nothing, so that a raft instance can be replaced by another one
// on the same transport; shut closes it.
func (t *transport) Close() error { return nil }

func (t *transport) shut() error {
	t.shutting.Do(func() { close(t.closed) })
	return t.NetworkTransport.Close()
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	for {
		err := t.appendOnce(id, target, args, resp)
		// raft itself repeats heartbeats often enough.
		if err == nil || isHeartbeat(args) || !t.current(args.Term, id, target) {
			return err
		}
		timer := time.NewTimer(resendInterval)
		select {
		case <-timer.C:
		case <-t.stopped:
			timer.Stop()
			return err
		}
	}
}

func (t *transport) appendOnce(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.stalled() {
		if len(args.Entries) == 0 {
			t.metrics.HeartbeatFailures.Inc()
		}
		return errStalled
	}
	t.metrics.Appends.Sent.Add(1)
	bound(args, maxAppendBytes)
	err := retryClosed(func() error { return t.NetworkTransport.AppendEntries(id, route(id, target), args, resp) })
	if member, unnamed := memberID(id); err != nil && unnamed == nil {
		t.metrics.Peers.Failed(member)
	}
	if err != nil {
		return err
	}
	if resp.Success {
		t.noteCommitSent(id, args)
	}
	return awaitEntries(args, t.durable)
}

// noteCommitSent records which commit index was sent to a member.
func (t *transport) noteCommitSent(id raft.ServerID, args *raft.AppendEntriesRequest) {
	if member, err := memberID(id); err == nil && t.onCommitSent != nil {
		t.onCommitSent(member, args.LeaderCommitIndex)
	}
}

// singleTry sends a message only once: it is useful now or not at all.
type singleTry struct{ *transport }

// AppendEntries implements raft.Transport.
func (o singleTry) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return o.appendOnce(id, target, args, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := t.NetworkTransport.AppendEntriesPipeline(id, route(id, target))
	if err != nil {
		return nil, err
	}
	return holdPipeline(boundedPipeline{pipeline}, t.stalled, t.durable, func(args *raft.AppendEntriesRequest) {
		t.metrics.Appends.Sent.Add(1)
		t.noteCommitSent(id, args)
	}), nil
}

const (
	// maxAppendBytes bounds the entries of one message, unless a single one is
	// larger; etcd's number. raft counts them only, and 64 may be 64 MiB.
	maxAppendBytes = 1 << 20
	// maxPipelinedBytes is more than a leader appends before raft sends again.
	// Entries beyond it wait for the next entry, or for CommitTimeout.
	maxPipelinedBytes = 4 * maxAppendBytes
)

// bound limits the size of a message. raft continues after the last entry that is in
// it.
//
// It also limits the commit index to that entry: the follower would otherwise treat
// the entries of its own log above it as committed.
func bound(args *raft.AppendEntriesRequest, most int) {
	size := 0
	for i, entry := range args.Entries {
		if size += len(entry.Data); size > most && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
	}
	if n := len(args.Entries); n > 0 {
		args.LeaderCommitIndex = min(args.LeaderCommitIndex, args.Entries[n-1].Index)
	}
}

type boundedPipeline struct{ raft.AppendPipeline }

// AppendEntries implements raft.AppendPipeline.
func (p boundedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	bound(args, maxPipelinedBytes)
	return p.AppendPipeline.AppendEntries(args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.stalled() {
		return errStalled
	}
	member, err := memberID(id)
	if err != nil {
		return err
	}
	t.CloseStreams() // on a new connection the members compare their histories first
	done := t.metrics.Peers.SendingSnapshot(member)
	err = t.NetworkTransport.InstallSnapshot(id, route(id, target), args, resp, data)
	done(err)
	return err
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.RequestVote(id, route(id, target), args, resp) })
}

// errElecting stops an election by raft's own timer while another election is in
// progress.
var errElecting = errors.New("another election is in progress")

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.detector.electing(t.election) {
		return errElecting
	}
	return retryClosed(func() error { return t.NetworkTransport.RequestPreVote(id, route(id, target), args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.TimeoutNow(id, route(id, target), args, resp) })
}

// streamLayer dials raft connections through the peer port.
type streamLayer struct {
	net.Listener
	port     *peerport.Port
	outgoing *outgoing
}

func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	member, at, err := parseRoute(target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.outgoing.dial(ctx, func(ctx context.Context) (net.Conn, error) {
		return dialInTurn(ctx, at.peerURLs, func(ctx context.Context, address string) (net.Conn, error) {
			return s.port.Dial(ctx, peerport.Raft, address, member)
		})
	})
}
