package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/sockets"
)

// engine holds the raft instance, which can be replaced by another one on the same
// log, and the known leader.
type engine struct {
	// damagedEntry is the last entry of the log that raft could not read, and that the database has.
	damagedEntry atomic.Uint64

	*local
	raft      atomic.Pointer[raft.Raft]
	replace   chan struct{} // asks for a new raft instance
	installed chan struct{} // holds one element after a snapshot was installed
	swapping  sync.Mutex    // held while raft is replaced, and while it is stopped for good
	reloading sync.Mutex    // held from reading raft's settings to writing them
	// knownVoters has the result of voters for the current configuration.
	knownVoters atomic.Pointer[knownVoters]
	// membersChanged is called when the member list may have changed.
	membersChanged func()
	// onCommit is called when raft has committed an entry, before it is applied.
	onCommit   func(index uint64)
	roundTrips roundTrips
}

// shutDown stops raft. After a failed write raft may never return; then it is
// not waited for.
func (e *engine) shutDown() error {
	e.stop()
	e.machine.Interrupt()
	if e.diskFailed() {
		e.currentRaft().Shutdown()
		// raft may wait for the disk forever, and its heartbeats would keep the others from electing.
		e.transport.CloseAll()
		return errDiskFailed
	}
	e.swapping.Lock()
	defer e.swapping.Unlock()
	return e.stopRaft()
}

// stopRaft returns when raft has stopped. It waits for no other member.
func (e *engine) stopRaft() error {
	stopped := e.currentRaft().Shutdown()
	e.transport.CloseAll()
	return stopped.Error()
}

// voteTimeout is how long a candidate waits for votes from fast disks.
func (e *engine) voteTimeout() time.Duration { return e.config.ElectionTimeout * 3 / 2 }

// await is future.Error with a limit: raft leaves some futures unanswered when it stops.
func await(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e *engine) raftConfig() *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raftconfig.ServerID(e.Member())
	// The elector starts elections after an election timeout. raft's own timers do so
	// only where that is not possible.
	config.HeartbeatTimeout = e.config.ElectionTimeout * 5 / 4
	config.ElectionTimeout = e.voteTimeout()
	// How long a leader continues without an answer from a quorum. Nothing relies on
	// it: a read asks the other members for their term.
	config.LeaderLeaseTimeout = e.config.ElectionTimeout
	// How often an idle leader sends its commit index to each follower: raft's
	// default of 50 ms at an election timeout of one second, and less often at
	// longer ones. New commits do not wait for it; see earlyCommits.
	config.CommitTimeout = e.config.ElectionTimeout / 20
	// The store is at least as durable as the snapshot record says, and it
	// keeps its own applied index.
	config.NoSnapshotRestoreOnStart = true
	// keepSnapshots decides when to take one: raft counts entries, and the size of
	// our entries differs by a factor of a thousand.
	config.SnapshotThreshold = math.MaxUint64
	config.SnapshotInterval = 24 * time.Hour
	config.TrailingLogs = e.config.TrailingEntries
	// A removed leader continues as a follower without contact to the others until
	// it has applied its removal; then the member stops.
	config.ShutdownOnRemove = false
	config.NoLegacyTelemetry = true
	config.Logger = hashicorpLogger("raft", e.logger)
	return config
}

// startRaft makes a raft instance from what is on disk and follows who leads.
func (e *engine) startRaft() error {
	index, term := e.snapshots.Position()
	if err := e.log.Fit(index, term); err != nil {
		return err
	}
	e.log.AllowLateSync(e.replicatesFirst)
	e.log.VoteWithTerm(e.candidate)
	machineAdapter := &fsm{
		machine: e.machine, snapshots: e.snapshots, log: e.log,
		progress: e.progress, waiters: e.waiters, led: e.leadership.applied, installed: e.installed,
		committed: e.onCommit,
		replace:   e.askForReplacement, fail: e.fail, membersChanged: e.membersChanged, metrics: e.config.Metrics, slow: e.config.SlowApply, logger: e.logger,
	}
	log := raftlog.Checked{Log: e.log, OnDamage: e.onDamagedEntry}
	instance, err := newRaft(e.raftConfig(), machineAdapter, log, e.snapshots, e.transport)
	if err != nil {
		return withRepair(fmt.Errorf("start raft from %s: %w", e.config.Dir, err), e.machine, e.config.Dir)
	}
	e.raft.Store(instance)
	observations := make(chan raft.Observation, 64)
	instance.RegisterObserver(raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	e.tasks.Go(func() {
		e.followLeadership(instance, observations)
	})
	return nil
}

// candidate returns this member's address while it is a candidate. raft becomes a follower before it
// takes over the term of another member.
func (e *engine) candidate() []byte {
	if instance := e.currentRaft(); instance == nil || instance.State() != raft.Candidate {
		return nil
	}
	return []byte(raftconfig.ServerID(e.Member()))
}

// recentEntries is how many entries of the log, each of a megabyte at most
// unless a single request is larger, are kept to be read again.
const recentEntries = 8

// newRaft returns an error where raft panics because it cannot read a log entry.
func newRaft(config *raft.Config, machineAdapter raft.FSM, log raftlog.Checked, snapshots *snapshotstore.Store, transport raft.Transport) (instance *raft.Raft, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = disk.Damaged("the raft log", fmt.Errorf("%v", cause))
		}
	}()
	// What was written last is what the followers are sent and what is applied.
	recent, err := raft.NewLogCache(recentEntries, log)
	if err != nil {
		return nil, err
	}
	return raft.NewRaft(config, machineAdapter, termFence{recent}, log, snapshots, transport)
}

// followLeadership updates the known leader until the instance is replaced or the
// member stops. A new leader appends a batch with its mark to the log: raft's own first
// entry never reaches the state machine, and a read index is valid only once an
// entry of the leader's term is applied. The batch is appended again if it fails,
// for example during a failed leadership transfer.
func (e *engine) followLeadership(instance *raft.Raft, observations <-chan raft.Observation) {
	var appended time.Time
	appendMark := func() {
		appended = time.Now()
		mark := e.machine.Lineage().NewMark(rand.Uint64(), rand.Uint64())
		instance.Apply(machine.EncodeBatch(e.Member(), [][]byte{mark.Encode()}), e.config.ElectionTimeout)
	}
	for {
		term, leader := e.viewBesideDisk()
		if leader != 0 {
			e.leadership.noteTerm(term)
			e.leadership.noteLeader(leader, term)
		}
		if leader != e.leadership.current() {
			e.leadership.set(leader)
			e.detector.WakeUp()
		}
		select {
		case <-observations:
		case <-time.After(periodic.Until(e.config.ElectionTimeout / 5)): // an observation may be dropped
			if leader == e.Member() && time.Since(appended) > e.config.ElectionTimeout && !e.marked(instance.CurrentTerm()) {
				appendMark()
			}
		case gained := <-instance.LeaderCh():
			if gained {
				e.logger.Info("this member is now the leader", "member", e.identity.Member, "term", instance.CurrentTerm())
				appendMark()
			}
		case <-e.ctx.Done():
			return
		}
		if e.raft.Load() != instance {
			return
		}
	}
}

// marked reports whether the mark of a term has been applied.
func (e *engine) marked(term uint64) bool {
	tip := e.machine.Lineage().Tip()
	return e.leadership.led() == term && tip.Number == term && tip.ID != 0
}

func (e *engine) askForReplacement() {
	select {
	case e.replace <- struct{}{}:
	default:
	}
}

// replaceOnDemand restarts raft inside the process when it is asked for.
func (e *engine) replaceOnDemand(ctx context.Context) {
	for {
		select {
		case <-e.replace:
			e.replaceRaft()
		case <-ctx.Done():
			return
		}
	}
}

// replaceRaft restarts raft on the same log, store and connections.
func (e *engine) replaceRaft() {
	e.swapping.Lock()
	defer e.swapping.Unlock()
	if e.ctx.Err() != nil {
		return
	}
	if err := e.stopRaft(); err != nil {
		e.fail(fmt.Errorf("stop raft after a snapshot: %w", err))
		return
	}
	// raft may have stopped between receiving another snapshot and installing it. The new
	// instance would skip the entries of that snapshot.
	if err := e.snapshots.Finish(); err != nil && !errors.Is(err, snapshotstore.ErrDiscarded) {
		e.fail(err)
		return
	}
	e.waiters.skipped()
	e.progress.advance(e.machine.Applied())
	e.membersChanged()
	e.transport.Reopen()
	e.logger.Info("restarting raft: a received snapshot replaced a diverged raft log")
	if err := e.startRaft(); err != nil {
		e.fail(err)
	}
}

// isCurrent reports whether this member is still the leader of the term and the
// member still has the address.
func (e *engine) isCurrent(term uint64, id raft.ServerID, address raft.ServerAddress) bool {
	instance := e.currentRaft()
	if instance == nil || e.leadership.current() != e.Member() || instance.CurrentTerm() != term {
		return false
	}
	servers, err := serversOf(instance)
	return err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Address == address })
}

func (e *engine) currentRaft() *raft.Raft { return e.raft.Load() }

func (e *engine) committed() uint64 { return e.currentRaft().CommitIndex() }

// view is raft's term and the leader that it knows, 0 for none.
func (e *engine) view() (term, leader uint64) {
	instance := e.currentRaft()
	if instance == nil {
		return 0, 0
	}
	term = instance.CurrentTerm() // first: raft forgets a leader before it takes a later term
	_, id := instance.LeaderWithID()
	leader, err := raftconfig.MemberID(id)
	if err != nil {
		leader = 0
	}
	return term, leader
}

// viewBesideDisk is view with the messages of a new leader that wait in raft's queue. raft stores the
// new term and its vote before it reads them, which takes seconds on a slow disk.
func (e *engine) viewBesideDisk() (term, leader uint64) {
	term, leader = e.view()
	later, sender, heard := e.detector.LatestLeader()
	// The sender repeats no message while it waits for the answer.
	sync := atWorst(&e.log.Writes, time.Now())
	waits := sync >= slowStep && time.Since(heard) < e.config.ElectionTimeout+electionSyncs*sync
	if later > term && (waits || e.stalled()) || later == term && leader == 0 && waits {
		return later, sender
	}
	return term, leader
}

func (e *engine) follows() uint64 {
	_, leader := e.view()
	return leader
}

func (e *engine) hasOtherVoters() bool {
	voters, err := e.voters()
	if err != nil {
		return false
	}
	_, self := voters[e.Member()]
	return len(voters) > 1 && self
}

// replicatesFirst reports whether an entry that this member appends now needs a
// follower for a quorum.
func (e *engine) replicatesFirst() bool {
	instance := e.currentRaft()
	if instance == nil || instance.State() != raft.Leader {
		return false
	}
	voters, err := e.voters()
	return err == nil && len(voters) > 1
}

// voters returns the addresses of all voters in raft's configuration.
func (e *engine) voters() (map[uint64]raftconfig.Address, error) {
	servers, err := serversOf(e.currentRaft())
	if err != nil || len(servers) == 0 {
		return nil, err
	}
	// raft keeps a configuration in the same place until it changes.
	if known := e.knownVoters.Load(); known != nil && known.servers == &servers[0] {
		return known.voters, nil
	}
	found := map[uint64]raftconfig.Address{}
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		member, err := raftconfig.MemberID(server.ID)
		if err != nil {
			return nil, err
		}
		if found[member], err = raftconfig.ParseAddress(server.Address); err != nil {
			return nil, err
		}
	}
	e.knownVoters.Store(&knownVoters{&servers[0], found})
	return found, nil
}

// knownVoters are the voters of one configuration.
type knownVoters struct {
	servers *raft.Server
	voters  map[uint64]raftconfig.Address
}

var errUnknownMember = errors.New("not a member of this cluster")

func (e *engine) locate(member uint64) (raftconfig.Address, error) {
	return locate(e.currentRaft(), member)
}

// others are the ids of the other members.
func (e *engine) others() []uint64 {
	var ids []uint64
	for _, member := range e.machine.Members() {
		if member.ID != e.Member() {
			ids = append(ids, member.ID)
		}
	}
	return ids
}

func locate(instance *raft.Raft, member uint64) (raftconfig.Address, error) {
	servers, err := serversOf(instance)
	if err != nil {
		return raftconfig.Address{}, err
	}
	server, found := raftconfig.Find(servers, member)
	if !found {
		return raftconfig.Address{}, fmt.Errorf("member %x: %w", member, errUnknownMember)
	}
	return raftconfig.ParseAddress(server.Address)
}

func serversOf(instance *raft.Raft) ([]raft.Server, error) {
	if instance == nil {
		return nil, raft.ErrRaftShutdown
	}
	future := instance.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, fmt.Errorf("read the raft configuration: %w", err)
	}
	return future.Configuration().Servers, nil
}

func hostOf(peerURL string) string {
	network, address := sockets.Split(sockets.Address(peerURL))
	if network == "unix" {
		return "localhost"
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	return host
}
