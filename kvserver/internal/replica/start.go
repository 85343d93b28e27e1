package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.etcd.io/etcd/pkg/v3/idutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"muster/kvserver/disk"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/replica/internal/transport"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/internal/store/machine"
)

// Start opens the data directory, creates the cluster if the directory is new, and
// joins the other members. It returns before a leader is known; see Ready. If ctx
// ends, a start that does not finish soon after is aborted; a member that has
// started does not stop with ctx.
func Start(ctx context.Context, config Config) (*Replica, error) {
	if config.Metrics == nil {
		config.Metrics = metrics.NewReplica(nil)
	}
	if p := config.Platform; p != nil {
		config.disk, config.files = p.Files, p.WrapLog(raftlog.OSFiles())
	}
	if config.disk == nil {
		config.disk = vfs.Default
	}
	if config.TrailingEntries == 0 {
		config.TrailingEntries = trailingEntries
	}
	if config.WriteTimeout == 0 {
		config.WriteTimeout = max(time.Minute, 10*config.ElectionTimeout)
	}
	if config.SlowApply == 0 {
		config.SlowApply = 100 * time.Millisecond
	}
	own := &local{config: config, logger: config.Logger, failed: make(chan error, 1), waiters: newWaiters()}
	own.writes, own.endWrites = context.WithCancelCause(context.Background())
	own.disk = disk.NewWatch(config.disk, own.failWrite)
	own.config.disk = own.disk
	own.ctx, own.stop = context.WithCancel(context.Background())
	own.progress = &progress{stopped: own.ctx.Done()}
	own.detector = transport.NewFailureDetector()
	guard := &guard{local: own}
	r := &Replica{
		local:  own,
		engine: &engine{local: own, replace: make(chan struct{}, 1), installed: make(chan struct{}, 1), membersChanged: guard.membersChanged},
		guard:  guard,
		ready:  make(chan struct{}),
	}
	r.space = &space{Replica: r}
	r.survey = &survey{engine: r.engine}
	r.handover = &handover{Replica: r}
	r.history = &historyCheck{engine: r.engine, conflicts: map[uint64]bool{}}
	guard.servers = func() ([]raft.Server, error) { return serversOf(r.currentRaft()) }
	opened := make(chan error, 1)
	go func() { opened <- r.open() }()
	if err := r.awaitOpen(ctx, opened); err != nil {
		return nil, err
	}
	r.launch()
	return r, nil
}

// unwindTimeout is how long a start may take to finish after it was interrupted, and
// how long a start or stop may take to return after it was aborted.
const unwindTimeout = 2 * time.Second

// awaitOpen returns the error that ends the start, and releases what was
// opened. After a failed write open may never return, nor may closing the
// files; then both are left to the end of the process.
func (r *Replica) awaitOpen(ctx context.Context, opened <-chan error) error {
	interrupted := make(chan struct{})
	defer context.AfterFunc(ctx, func() { time.AfterFunc(unwindTimeout, func() { close(interrupted) }) })()
	var cause, err error
	returned := false
	select {
	case err = <-opened:
		if err == nil {
			return nil
		}
		cause, returned = disk.Explain(r.disk, r.config.Dir, err), true
	case cause = <-r.failed:
	case <-interrupted:
		cause = ctx.Err()
	}
	r.stop()
	if !returned {
		select {
		case err = <-opened:
		case <-time.After(unwindTimeout):
			return cause
		}
	}
	switch {
	case r.diskFailed() || disk.IsFault(cause):
		return cause
	case err == nil: // the start has come to its end all the same
		return errors.Join(cause, r.Close())
	}
	r.stopServers()
	if err := r.unlessWriteFails(r.local.close); !errors.Is(err, errDiskFailed) {
		return errors.Join(cause, err)
	}
	return cause
}

// open does everything that can fail.
func (r *Replica) open() error {
	if err := r.config.disk.MkdirAll(r.config.Dir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	r.space.look()
	identity, err := identify(r.config)
	if err != nil {
		return err
	}
	r.identity = identity
	r.leadership = newLeadership(r.Member())
	r.leadership.onNew = r.config.Metrics.LeaderChanges.Inc
	if r.machine, err = machine.Open(filepath.Join(r.config.Dir, "kv"), machine.Options{FS: r.config.disk, Logger: r.logger, OnFatal: r.fail, Operations: r.config.Metrics.Operations}); err != nil {
		return fmt.Errorf("open the database: %w", err)
	}
	if r.identity.Founded && len(r.machine.Members()) == 0 {
		return missingData(r.config.Dir, "database")
	}
	if r.snapshots, err = snapshotstore.Open(r.config.disk, filepath.Join(r.config.Dir, "snapshots"), r.machine, r.logger); err != nil {
		return err
	}
	if err := r.openLog(); err != nil {
		return err
	}
	r.snapshots.OnReceive = func(took time.Duration) { r.config.Metrics.SnapshotSeconds.Observe(took.Seconds()) }
	if err := r.snapshots.Finish(); err != nil && !errors.Is(err, snapshotstore.ErrDiscarded) {
		return err
	}
	if err := (historyKeeper{r.local}).catchUp(); err != nil {
		return err
	}
	r.check = newDataLossCheck(r.local)
	if r.port, err = peerport.Listen(r.config.PeerListen, peerport.Config{
		Cluster: uint64(r.identity.Cluster), Member: r.Member(), Compressed: r.config.CompressLog,
		ServerTLS: r.config.ServerTLS, ClientTLS: r.config.ClientTLS, CheckAddress: r.config.CheckAddress, Secured: r.config.Secured,
		Owners: r.guard.owners, Source: peerport.SourceOf(r.config.Self.PeerURLs), Platform: r.config.Platform,
		Replaces: r.guard.replaces, OnReplaced: r.guard.retire, Acquaintance: r.history, Silence: peerSilence * max(time.Second, r.config.ElectionTimeout),
		Authorize: r.guard.authorize, Removed: r.guard.isRemoved, OnRemoved: r.guard.leave, Admit: r.check.admit, OnEnd: r.detector.ConnectionsClosed, Traffic: r.config.Metrics.Peers.Traffic, Sockets: r.config.Sockets, Logger: r.logger,
	}); err != nil {
		return err
	}
	r.commits = &earlyCommits{self: r.Member(), led: r.leadership.led, view: r.view, committed: r.committed, voters: r.voters}
	r.transport = transport.New(transport.Config{
		Port: r.port, Self: r.Member(), Metrics: r.config.Metrics, Logger: hashicorpLogger("raft-net", r.logger), Events: r.logger,
		Detector: r.detector, Stopped: r.ctx.Done(), Election: r.config.ElectionTimeout, Patience: r.config.ElectionTimeout / 8,
		Stalled: r.survey.givesWay, Entry: r.log.GetLog, Durable: r.log.AwaitDurable, Current: r.isCurrent, View: r.view, Committed: r.committed,
		Screen: r.history.screen, Adapt: r.adapt, Compressed: r.config.CompressLog,
		CommitFor: r.commits.commitFor, OnSynced: r.commits.noteSynced, RoundTrip: r.roundTrips.to,
	})
	r.peers = newPeers(r.port)
	if r.guard.isRemoved(r.Member()) {
		return r.guard.removedError()
	}
	// This server must run before the cluster is created: the other initial members
	// ask it whether this member is new, too.
	r.joining = grpc.NewServer(grpc.MaxSendMsgSize(maxPeerMessage))
	peerpb.RegisterJoiningServer(r.joining, &joiningService{replica: r})
	r.serve(r.joining, peerport.Join)
	if err := (&bootstrapper{r.local, r.check}).bootstrap(); err != nil {
		return err
	}
	if r.config.ForceNewCluster {
		if err := (&forcer{r.local}).force(); err != nil {
			return err
		}
		r.updateIdentity(func(i *Identity) {
			i.Name, i.Token, i.Replaced, i.Diverged = r.config.Self.Name, r.config.Cluster.Token, false, nil
		})
	} else if identity.Founded {
		// Before raft starts: members that a restore has left behind must not elect a leader.
		r.history.greetAll(r.ctx, min(firstGreeting, r.config.ElectionTimeout/2))
		if r.ctx.Err() != nil {
			return r.stopCause()
		}
	}
	r.progress.advance(r.machine.Applied())
	r.wire()
	return r.startRaft()
}

// openLog refuses a log whose files were deleted: the member would forget acknowledged writes, and
// use their indexes again.
func (r *Replica) openLog() error {
	dir, err := raftlog.OpenDir(r.config.Dir, r.config.LogDir, r.logger)
	if err != nil {
		return err
	}
	had, _ := r.machine.Applied()
	if had = max(had, readHistory(r.config.disk, r.config.Dir).Tip().Last); had <= r.snapshots.Index() || !r.identity.Founded {
		had = 0 // the entries came with a snapshot
	}
	if err = r.reopenLog(dir, had); raftlog.IsDamage(err) {
		if err = r.dropCoveredDamage(dir, err); err == nil {
			err = r.reopenLog(dir, had)
		}
	}
	if errors.Is(err, raftlog.ErrFileMissing) {
		return fmt.Errorf("%w: %w", missingData(r.config.Dir, "raft log"), err)
	}
	if err != nil {
		return err
	}
	r.log.Backlog.Dir, r.log.Backlog.Limit = dir, r.config.BacklogBytes
	r.log.OnWrite = func(bytes int, took time.Duration) {
		r.config.Metrics.FsyncSeconds.Observe(took.Seconds())
		r.config.Metrics.LogBytes.Add(float64(bytes))
	}
	return nil
}

// stopCause returns why the start has ended, unless awaitOpen has the cause already.
func (r *Replica) stopCause() error {
	select {
	case err := <-r.failed:
		return err
	default:
		return ErrStopped
	}
}

// wire connects the parts that work in the background.
func (r *Replica) wire() {
	pacer := newPacer(r.roundTrips.toQuorum, func() bool { return r.log.Writes.Pending(time.Now()) > 0 })
	r.log.OnLateSync = func(term, index uint64) {
		r.commits.noteSynced(r.Member(), term, index)
		r.transport.SendCommit(index)
		pacer.signal()
	}
	r.onCommit = func(index uint64) {
		r.transport.SendCommit(index)
		pacer.committed()
	}
	r.commitReceiver = newCommitReceiver(r.committed, r.awaitRoom, r.transport.Inbox())
	proposer := newProposer(&proposer{
		self: r.Member(), raft: r.currentRaft, leadership: r.leadership,
		forwarder: &forwarder{leadership: r.leadership, peers: r.peers, locate: r.locate, onCommit: r.commitReceiver.receive},
		pacer:     pacer, roundTrips: &r.roundTrips, metrics: r.config.Metrics, compress: r.config.CompressLog,
		revocations: &revocations{progress: r.progress},
	})
	r.submitter = &submitter{
		local: r.local, proposer: proposer,
		ids: idutil.NewGenerator(uint16(r.Member()&0xffff), time.Now()),
	}
	r.members = &reconfigurer{
		self: r.Member(), strict: r.config.StrictReconfig, learners: r.config.MaxLearners,
		raft: r.currentRaft, machine: r.machine, leadership: r.leadership, leading: r.Leading,
		progress: r.progress, peers: r.peers, onRemoved: r.notifyRemoved,
		patience: r.config.ElectionTimeout, logger: r.logger, turn: make(chan struct{}, 1),
	}
	r.reader = newReader(&reader{
		self: r.Member(), raft: r.currentRaft, leadership: r.leadership, peers: r.peers,
		voters: r.voters, roundTimeout: r.config.ElectionTimeout, stopped: r.ctx.Done(),
		rounds: r.config.Metrics.ReadRounds, commits: r.commits, roundTrips: &r.roundTrips,
	})
	r.elector = &elector{r.engine, r.peers}
	r.server = grpc.NewServer(grpc.MaxRecvMsgSize(maxPeerMessage), grpc.MaxSendMsgSize(maxPeerMessage),
		grpc.StaticStreamWindowSize(peerWindow), grpc.StaticConnWindowSize(peerWindow), grpc.ForceServerCodecV2(newForwardCodec()),
		grpc.NumStreamWorkers(peerWorkers),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: peerPing / 2, PermitWithoutStream: true}))
	peerpb.RegisterPeerServer(r.server, &peerService{replica: r})
	r.resumeSnapshots(r.server)
	for _, register := range r.config.PeerServices {
		register(r.server)
	}
}

// launch starts the background work.
func (r *Replica) launch() {
	prober := &prober{
		self: r.Member(), members: r.machine.Members, peers: r.peers, metrics: &r.config.Metrics.Peers,
		removed: r.machine.Membership().Removed, roundTrips: &r.roundTrips, interval: r.config.Platform.Interval(probeInterval),
	}
	upkeep := &upkeep{r.engine}
	removal := func(ctx context.Context) { upkeep.removeHistory(ctx, r.space) }
	snapshots := func(ctx context.Context) { upkeep.keepSnapshots(ctx, r.survey.speeds) }
	announcer := &announcer{r}
	promote := func(ctx context.Context) { r.members.promoteVoters(ctx, r.config.Platform.Interval(upkeepInterval)) }
	for _, task := range []func(context.Context){
		r.proposer.run, r.reader.run, r.commitReceiver.run, promote, announcer.run, r.replaceOnDemand, prober.run, r.elector.run,
		snapshots, removal, upkeep.watchDisk, r.space.watch, r.guard.queryMembers,
		r.history.run, historyKeeper{r.local}.run, standby{r.engine}.run, r.survey.run, r.handover.run,
	} {
		r.do(task)
	}
	r.serve(r.server, peerport.RPC)
}
