// Package replica keeps a state machine equal on every member by
// hashicorp/raft, and adds what raft leaves to its user: batching, forwarding
// to the leader, linearizable reads, snapshots without copies, and protection
// against the library's known hazards. DESIGN.md beside this file says why
// each part is as it is.
package replica

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
	"muster/kvserver/report/lineage"
)

// Outcome is what applying a request produced.
type Outcome = machine.Outcome

var (
	// ErrTooManyRequests is returned when too much waits for the log already.
	ErrTooManyRequests = errors.New("too many requests are waiting for the raft log")
	// ErrTimeout is returned when a request was not applied here in time. A
	// write may still take effect: its outcome is unknown.
	ErrTimeout = errors.New("request timed out")
	// ErrLeaderLost is the outcome of a request whose leader was lost while it
	// was under way, unless it is certain that the request was lost too. A write may
	// still have taken effect.
	ErrLeaderLost = errors.New("the leader was lost while it processed the request")
	// ErrNotLeading is returned when a request was not appended because this
	// member does not lead the term it was for.
	ErrNotLeading = errors.New("this member is not the leader of this term")
	// ErrNoOtherLeader is returned when no leader is known, or this member is it.
	ErrNoOtherLeader = errors.New("no other member is known as the leader")
	// ErrStopped is returned once the member is stopping. A write may still
	// take effect.
	ErrStopped = errors.New("the member is stopping")
	// errDiskFailed is returned by Close after a failed write.
	errDiskFailed = errors.New("a write to the disk failed, and the process must exit")
	// ErrWiped is returned at start when the cluster already knows this member
	// but its data directory is empty, or lacks a part.
	ErrWiped = report.Emptied.Wrap(errors.New("this member took part in the cluster before, and its data directory is empty now"))
)

// Config describes one member. All fields but the TLS ones are required.
type Config struct {
	// Dir is the data directory; it is made with mode 0700 when missing.
	Dir string
	// LogDir is where the raft log of a new member goes; empty is in Dir.
	LogDir string
	// CompressLog lets this member compress batches as the leader, and store compressed ones.
	CompressLog bool
	// files has the raft log, and disk everything else; nil is the operating
	// system's.
	files raftlog.Files
	disk  vfs.FS
	// Cluster is the cluster with its initial members, and Self this member.
	Cluster memberid.Cluster
	Self    memberid.Peer
	// Restore is the initial state of the cluster; nil means empty.
	Restore *Restore
	// Join is set by Discover for a member that joins a running cluster.
	Join bool
	// ForceNewCluster makes this member, which must have data, the only one.
	ForceNewCluster bool
	// StrictReconfig refuses changes of the members that would leave too few
	// that have started or answer.
	StrictReconfig bool
	// MaxLearners is how many learners a member may be added to.
	MaxLearners int
	// ClientURLs are announced to the cluster.
	ClientURLs []string
	// PeerListen are addresses; see sockets.Address.
	PeerListen           []string
	ServerTLS, ClientTLS *tls.Config
	// Secured, unless nil, is called with each connection after its TLS handshake.
	Secured func(*tls.Conn)
	// SeparateClientCert says that the members connect with other certificates than they serve.
	SeparateClientCert bool
	// CheckAddress judges where a peer's certificate is used from; see peerport.
	CheckAddress func(context.Context, *x509.Certificate, net.Addr) error
	// Sockets opens the peer port's sockets; nil is net.Listen.
	Sockets func(network, address string) (net.Listener, error)
	// ElectionTimeout is how long a member waits for a heartbeat of the leader, and
	// how long a log write may hang before a leader gives up leadership. At least 50
	// ms.
	ElectionTimeout time.Duration
	// WriteTimeout is how long a write may hang before the member ends; 0 is a
	// minute, or ten election timeouts if that is longer.
	WriteTimeout time.Duration
	// HastenElection lets a member that has just started take part in an election at
	// once, instead of after an election timeout.
	HastenElection bool
	// HandOverWhenSlow lets a leader that is Slow, or far from a quorum, transfer its leadership.
	HandOverWhenSlow bool
	// Relays, unless nil, reports whether another member answers the clients of this one. A disk that
	// hangs does not stop the member meanwhile.
	Relays func() bool
	// SnapshotEntries and SnapshotBytes are how much the log grows before a snapshot
	// is taken and the log is truncated.
	SnapshotEntries, SnapshotBytes uint64
	// TrailingEntries bounds the log kept below a snapshot for members that are
	// a little behind; 0 is 5000.
	TrailingEntries uint64
	// BacklogBytes is how large the log may grow to keep the entries after Replica.Archived.
	BacklogBytes uint64
	// Load decides when background work pauses; with nil it never does.
	Load *periodic.Load
	// PeerServices are registered on the peer port, beside the members' own
	// protocol.
	PeerServices []func(grpc.ServiceRegistrar)
	// SlowApply is how long a batch of requests may take to be applied before
	// that is logged and counted; 0 is 100 ms.
	SlowApply time.Duration
	// Metrics is what is counted; nil counts for nobody.
	Metrics *metrics.Replica
	Logger  *slog.Logger

	// Platform is nil, except in a simulation.
	Platform *platform.Platform
}

// Restore is the initial state of a new cluster. It must be the same on every
// initial member.
type Restore struct {
	// Snapshot identifies the state; not empty.
	Snapshot string
	// Replaces are the IDs of the clusters that the new one replaces. Their members stop when
	// they reach one of its members.
	Replaces []uint64
	// Build creates the state in dir, which does not exist, for machine.Install. It
	// is called when the member is created, and possibly again after a crash. The
	// options are those of the new store.
	Build func(ctx context.Context, dir string, options machine.Options) error
}

// Replica is a running member.
type Replica struct {
	*local
	*engine
	*submitter

	server, joining *grpc.Server
	guard           *guard
	check           *dataLossCheck
	history         *historyCheck
	reader          *reader
	commits         *earlyCommits
	commitReceiver  *commitReceiver
	members         *reconfigurer
	elector         *elector
	space           *space
	survey          *survey
	handover        *handover

	closing sync.Once
	closed  error
	ready   chan struct{}
}

// removalGrace is how long a removed member continues to run, so that the client
// that removed it gets a response; the same as in etcd.
const removalGrace = time.Second

// Reconfigure changes the members and returns what they are then, once this
// member knows it. The error is one of the reasons of this package why a change
// is refused, ErrTimeout or ErrLeaderLost when the outcome is unknown, or
// ErrStopped.
func (r *Replica) Reconfigure(ctx context.Context, change Change) (Changed, error) {
	return r.members.do(ctx, change)
}

// MoveLeader transfers leadership to another member and returns once that is the
// leader. The error is ErrNotLeading, ErrBadTransferee or ErrTransferTimeout.
func (r *Replica) MoveLeader(ctx context.Context, to uint64) error {
	return r.members.move(ctx, to)
}

// Propose replicates the request and returns its outcome once it is applied on
// this member. It fills in the ID of the request's header. An error leaves the outcome
// unknown, except ErrTooManyRequests and ErrRequestTooLarge.
func (r *Replica) Propose(ctx context.Context, request *pb.InternalRaftRequest) (Outcome, error) {
	return r.submit(ctx, 0, request)
}

// ProposeLeading is Propose for what only the leader of the term may ask: the
// request is appended while this member leads the term, or not at all. The
// error is ErrNotLeading when it certainly has no effect.
func (r *Replica) ProposeLeading(ctx context.Context, term uint64, request *pb.InternalRaftRequest) (Outcome, error) {
	return r.submit(ctx, term, request)
}

// Leading returns the term this member leads, once it has applied an entry of
// that term; ok is false when it does not lead. It is this member's own view:
// Linearize proves it.
func (r *Replica) Leading() (term uint64, ok bool) {
	term = r.leadership.led()
	return term, r.leadership.current() == r.Member() && r.currentRaft().CurrentTerm() == term
}

// MemberConn returns a connection to the peer port of another member, for the
// services of Config.PeerServices.
func (r *Replica) MemberConn(ctx context.Context, member uint64) (grpc.ClientConnInterface, error) {
	at, err := r.locate(member)
	if err != nil {
		return nil, err
	}
	return r.peers.readyConn(ctx, member, at.PeerURLs)
}

// Linearize returns once this member has applied every write that any member
// acknowledged before the call: a read of the state machine is then
// linearizable. It waits until the member is ready: a client that was answered
// once finds this member's name on the member list, as it does with etcd, which
// serves nobody before.
func (r *Replica) Linearize(ctx context.Context) error { return r.whenReady(ctx, r.progress.cover) }

// applyWait waits until a read index is applied.
type applyWait func(ctx context.Context, index readIndex) error

func (r *Replica) whenReady(ctx context.Context, await applyWait) error {
	select {
	case <-r.ready:
		return r.linearize(ctx, await)
	case <-ctx.Done():
		return timeoutOf(ctx)
	case <-r.ctx.Done():
		return ErrStopped
	}
}

func (r *Replica) linearize(ctx context.Context, await applyWait) error {
	began := time.Now()
	index, err := r.reader.index(ctx)
	if time.Since(began) > metrics.SlowRead {
		r.config.Metrics.SlowReads.Inc()
	}
	if err != nil {
		r.config.Metrics.FailedReads.Inc()
	}
	if err == nil {
		err = await(ctx, index)
	}
	switch {
	case err == nil:
		r.config.Metrics.ReadSeconds.Observe(time.Since(began).Seconds())
	case ctx.Err() != nil:
		return timeoutOf(ctx)
	}
	return err
}

func timeoutOf(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return ErrTimeout
}

// NextID returns a number that is unique in the cluster.
func (r *Replica) NextID() uint64 { return r.ids.Next() }

// Machine is the state machine; reading it directly is serializable only.
func (r *Replica) Machine() *machine.Machine { return r.machine }

// Ready is closed once this member has announced itself to a leader and has
// caught up with everything committed before that.
func (r *Replica) Ready() <-chan struct{} { return r.ready }

// Failed yields the error that forces this member to stop. Nothing is
// acknowledged after it.
func (r *Replica) Failed() <-chan error { return r.failed }

// Close transfers leadership if this member is the leader, and stops. After a failed
// write it stops answering but leaves the files open, since raft and the store may
// never return from that; the process has to exit.
func (r *Replica) Close() error {
	r.closing.Do(func() {
		if r.ctx.Err() == nil && r.leadership.current() == r.Member() && r.hasOtherVoters() {
			r.members.transferBeforeStop(r.ctx)
		}
		r.closed = r.unlessWriteFails(r.shutDown)
		r.stopServers()
		if errors.Is(r.closed, errDiskFailed) {
			r.closed = errors.Join(r.closed, r.peers.close(), r.transport.Shut(), r.port.Close())
			return
		}
		r.closed = errors.Join(r.closed, r.unlessWriteFails(func() error {
			r.tasks.Wait()
			return r.local.close()
		}))
	})
	return r.closed
}

func (r *Replica) stopServers() {
	for _, server := range []*grpc.Server{r.server, r.joining} {
		if server != nil {
			server.Stop()
		}
	}
}

// Lineage identifies the entries that this member has applied.
func (r *Replica) Lineage() lineage.Lineage { return r.machine.Lineage() }

// Conflicts returns the members whose history differed from that of this member when the two
// last connected.
func (r *Replica) Conflicts() []uint64 { return r.history.differing() }

// LogEntries is how many entries of the raft log are kept.
func (r *Replica) LogEntries() uint64 { return r.log.Length() }

// Status is a member's view of the cluster at one moment.
type Status struct {
	Term uint64
	// Leader is 0 while none is known.
	Leader uint64
	// LeaderSince is when Leader got its value; zero before the first leader.
	LeaderSince time.Time
	// Committed and Applied are raft log indexes.
	Committed, Applied uint64
}

// Status returns this member's present view.
func (r *Replica) Status() Status {
	instance := r.currentRaft()
	applied, _ := r.machine.Applied()
	leader, since := r.leadership.currentSince()
	return Status{
		Term:        instance.CurrentTerm(),
		Leader:      leader,
		LeaderSince: since,
		Committed:   instance.CommitIndex(),
		Applied:     applied,
	}
}
