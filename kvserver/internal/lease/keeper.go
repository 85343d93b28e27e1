// Package lease tracks the expiry of leases. The state machine stores what all
// members agree on: that a lease exists and which keys it has. Only the leader
// measures when a lease expires, with its monotonic clock, so that a jump of the
// wall clock changes nothing.
//
// A TTL is a minimum: a new leader gives every lease its full TTL again, or what the
// last checkpoint recorded as remaining, plus an election timeout. A renewal costs
// no log entry, but the leader first confirms that it is still the leader. Only the
// leader revokes expired leases, with an entry of its own term that is never
// forwarded: if a deposed leader considers a lease expired, its entry is lost with
// its log.
package lease

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

var (
	// ErrNotLeader is returned when this member does not lead, or cannot prove
	// that it does.
	ErrNotLeader = errors.New("this member is not the leader, and only the leader tracks lease expiry")
	// ErrNotFound is returned for a lease that does not exist.
	ErrNotFound = machine.ErrLeaseNotFound
	// errExpiring lets a renewal be asked again until the expired lease is revoked. A new leader would
	// give it its TTL again, so no client may hear of its end before.
	errExpiring = fmt.Errorf("the lease has expired, and is not revoked yet: %w", ErrNotLeader)
)

const (
	// checkInterval is how often expired leases are looked for; etcd's value.
	checkInterval = 500 * time.Millisecond
	// checkpointInterval is how often the remaining TTL of long leases is stored;
	// the same as in etcd. A leader change extends a lease by at most this time.
	checkpointInterval = 5 * time.Minute
	// checkpointBatch bounds one entry.
	checkpointBatch = 1000
	// revokeBatch bounds the leases revoked in one check, so that a leader that
	// finds thousands expired does not fill the log with them.
	revokeBatch = 1000
	// root is the user that revokes expired leases. It exists while auth is enabled,
	// and has all permissions.
	root = "root"
)

// Replica is the member's place in the cluster.
type Replica interface {
	// Linearize proves, on the leader, that it still leads.
	Linearize(ctx context.Context) error
	// Leading returns the term this member leads, once it has applied an entry
	// of that term; ok is false when it does not lead.
	Leading() (term uint64, ok bool)
	// ProposeLeading puts a request into the log only while this member leads
	// the term.
	ProposeLeading(ctx context.Context, term uint64, request *pb.InternalRaftRequest) (replica.Outcome, error)
	// AskLeader sends a request to the leader's peer port, and confirms that leader meanwhile.
	AskLeader(ctx context.Context, call replica.LeaderCall) error
	// ConfirmedBy reports whether the sender of a request proves that this member leads.
	ConfirmedBy(quorum replica.Quorum) bool
}

// Leases is the replicated state.
type Leases interface {
	Observe(fn func([]machine.LeaseChange)) ([]machine.Lease, error)
}

// Config is what a keeper works with.
type Config struct {
	Replica Replica
	Leases  Leases
	// Confirm replaces Replica.Linearize for a lease that is known; see replica.Replica.Confirm. It
	// may be nil.
	Confirm func(context.Context) error
	// Revoking reports the leases for which Confirm is not enough; see replica.Replica.Revoking. It may be nil.
	Revoking func(id int64) bool
	// Extension is what a new leader adds to every lease: an election timeout.
	Extension time.Duration
	// Metrics is what is counted; nil counts for nobody.
	Metrics *metrics.Leases
	Logger  *slog.Logger
	// Now is the clock; nil is time.Now.
	Now func() time.Time
}

// Keeper tracks the leases of one member. It is safe for concurrent use.
type Keeper struct {
	config  Config
	loading sync.Mutex // held during load

	mu     sync.Mutex
	term   uint64 // the term for which the expiries are valid; 0 while not leading
	leases map[int64]*timed
	stale  bool // the store was replaced: the leases have to be read again
}

type timed struct {
	// checkpointing is closed when the last checkpoint of the lease is no longer being written.
	checkpointing <-chan struct{}
	machine.Lease
	expiry       time.Time
	checkpointed time.Time
}

// NewKeeper starts following the leases; Run does the rest.
func NewKeeper(config Config) (*Keeper, error) {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Confirm == nil {
		config.Confirm = config.Replica.Linearize
	}
	if config.Metrics == nil {
		config.Metrics = metrics.NewLeases(nil)
	}
	k := &Keeper{config: config, leases: map[int64]*timed{}, stale: true}
	return k, k.load()
}

// load reads all leases if they are stale. Observe must not be called with mu held: the
// observer takes it.
func (k *Keeper) load() error {
	k.loading.Lock()
	defer k.loading.Unlock()
	k.mu.Lock()
	stale := k.stale
	k.mu.Unlock()
	if !stale {
		return nil
	}
	// Changes can arrive before the list that they follow is stored.
	var early [][]machine.LeaseChange
	loaded := false
	all, err := k.config.Leases.Observe(func(changes []machine.LeaseChange) {
		term, leading := k.config.Replica.Leading()
		k.mu.Lock()
		defer k.mu.Unlock()
		if !loaded {
			early = append(early, slices.Clone(changes))
			return
		}
		if leading {
			k.beginLocked(term)
		}
		k.changeLocked(changes)
	})
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	known := k.leases
	k.leases = make(map[int64]*timed, len(all))
	for _, each := range all {
		if lease, ok := known[each.ID]; ok {
			lease.Lease = each
			k.leases[each.ID] = lease
			continue
		}
		k.startLocked(each, 0)
	}
	k.stale, loaded = false, true
	for _, changes := range early {
		k.changeLocked(changes)
	}
	return nil
}

func (k *Keeper) changeLocked(changes []machine.LeaseChange) {
	if len(changes) == 0 {
		k.stale = true
	}
	for _, change := range changes {
		lease, known := k.leases[change.ID]
		switch {
		case change.Gone:
			delete(k.leases, change.ID)
			k.config.Metrics.Revoked.Inc()
		case known:
			lease.Lease = change.Lease
		default:
			k.startLocked(change.Lease, 0)
			k.config.Metrics.Granted.Inc()
			k.config.Metrics.TTL.Observe(float64(change.TTL))
		}
	}
}

// startLocked starts the timer of a lease with its remaining TTL plus the extension.
func (k *Keeper) startLocked(lease machine.Lease, more time.Duration) {
	now := k.config.Now()
	left := lease.TTL
	if lease.Remaining > 0 {
		left = lease.Remaining
	}
	k.leases[lease.ID] = &timed{Lease: lease, expiry: now.Add(seconds(left) + more), checkpointed: now}
}

// lead returns the term in which this member is the leader. At the start of a term
// it restarts the timers of all leases.
func (k *Keeper) lead() (uint64, error) {
	if err := k.load(); err != nil {
		return 0, err
	}
	term, leading := k.config.Replica.Leading()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !leading {
		k.term = 0
		return 0, ErrNotLeader
	}
	k.beginLocked(term)
	return term, nil
}

// beginLocked restarts the timers of all leases at the start of a term. Leases that
// were granted for the same TTL still expire one after the other.
func (k *Keeper) beginLocked(term uint64) {
	if k.term == term {
		return
	}
	k.term = term
	known := slices.SortedFunc(maps.Values(k.leases), func(a, b *timed) int { return a.expiry.Compare(b.expiry) })
	for _, lease := range known {
		k.startLocked(lease.Lease, k.config.Extension)
	}
}

// Run revokes what expires and writes checkpoints, while this member leads and
// until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for range periodic.Every(ctx.Done(), checkInterval) {
		term, err := k.lead()
		if err == nil {
			err = k.check(ctx, term)
		}
		if err != nil && !errors.Is(err, ErrNotLeader) && ctx.Err() == nil {
			k.config.Logger.Info("cannot check the leases; retrying", "error", err)
		}
	}
}

// check does what is due now.
func (k *Keeper) check(ctx context.Context, term uint64) error {
	written := make(chan struct{})
	expired, checkpoints := k.due(written)
	err := k.writeCheckpoints(ctx, term, checkpoints)
	close(written)
	if err != nil || len(expired) == 0 {
		return err
	}
	// To a leader that was stopped and resumes, all leases look expired. It must
	// confirm that it is still the leader before it acts on that.
	if !onlyLeadersRevoke {
		term = 0 // of any leader
	} else if err := k.config.Replica.Linearize(ctx); err != nil {
		return err
	}
	var revoking sync.WaitGroup
	for _, id := range expired {
		revoking.Go(func() {
			request := &pb.InternalRaftRequest{Header: &pb.RequestHeader{Username: root}, LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
			outcome, err := k.config.Replica.ProposeLeading(ctx, term, request)
			if err == nil {
				err = outcome.Err
			}
			if err == nil {
				k.config.Metrics.Expired.Inc()
			}
			if err != nil && !errors.Is(err, ErrNotFound) && ctx.Err() == nil {
				k.config.Logger.Info("cannot revoke an expired lease; retrying", "lease", id, "error", err)
			}
		})
	}
	revoking.Wait()
	return nil
}

func (k *Keeper) writeCheckpoints(ctx context.Context, term uint64, checkpoints []*pb.LeaseCheckpoint) error {
	for batch := range slices.Chunk(checkpoints, checkpointBatch) {
		request := &pb.LeaseCheckpointRequest{Checkpoints: batch}
		if _, err := k.config.Replica.ProposeLeading(ctx, term, &pb.InternalRaftRequest{LeaseCheckpoint: request}); err != nil {
			return err
		}
	}
	return nil
}

// due returns the leases that have expired, at most revokeBatch of them, and
// the checkpoints that are due.
func (k *Keeper) due(written <-chan struct{}) (expired []int64, checkpoints []*pb.LeaseCheckpoint) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.config.Now()
	for id, lease := range k.leases {
		left := lease.expiry.Sub(now)
		switch {
		case left <= 0:
			if len(expired) < revokeBatch {
				expired = append(expired, id)
			}
		case now.Sub(lease.checkpointed) >= checkpointInterval:
			lease.checkpointed, lease.checkpointing = now, written
			checkpoints = append(checkpoints, &pb.LeaseCheckpoint{ID: id, Remaining_TTL: wholeSeconds(left)})
		}
	}
	return expired, checkpoints
}

// renewHere gives a lease its whole TTL again, on the leader.
func (k *Keeper) renewHere(ctx context.Context, id int64, quorum replica.Quorum) (machine.Lease, error) {
	term, err := k.confirm(ctx, id, quorum)
	if err != nil {
		return machine.Lease{}, err
	}
	k.mu.Lock()
	lease, ok := k.leases[id]
	now := k.config.Now()
	if !ok {
		k.mu.Unlock()
		return machine.Lease{}, ErrNotFound
	}
	if !lease.expiry.After(now) {
		k.mu.Unlock()
		return machine.Lease{}, errExpiring
	}
	renewed, checkpointing := lease.Lease, lease.checkpointing
	lease.expiry = now.Add(seconds(renewed.TTL))
	lease.checkpointed = now
	k.mu.Unlock()
	k.config.Metrics.Renewed.Inc()
	if checkpointing != nil { // that checkpoint has the time from before this renewal
		select {
		case <-checkpointing:
		case <-ctx.Done():
			return machine.Lease{}, ctx.Err()
		}
		if now, leads := k.config.Replica.Leading(); !leads || now != term {
			return machine.Lease{}, ErrNotLeader
		}
		k.mu.Lock()
		renewed = lease.Lease
		k.mu.Unlock()
	}
	if renewed.Remaining > 0 {
		// Otherwise the next leader would use the old checkpoint.
		request := &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: id}}}
		outcome, err := k.config.Replica.ProposeLeading(ctx, term, &pb.InternalRaftRequest{LeaseCheckpoint: request})
		if errors.Is(err, replica.ErrNotLeading) || errors.Is(outcome.Err, replica.ErrLeaderLost) {
			err = ErrNotLeader // the next leader repeats the renewal
		}
		if err != nil {
			return machine.Lease{}, err
		}
	}
	return renewed, nil
}

// leftHere returns a lease and its remaining TTL, on the leader.
func (k *Keeper) leftHere(ctx context.Context, id int64, quorum replica.Quorum) (machine.Lease, time.Duration, error) {
	if _, err := k.confirm(ctx, id, quorum); err != nil {
		return machine.Lease{}, 0, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	lease, ok := k.leases[id]
	if !ok {
		return machine.Lease{}, 0, ErrNotFound
	}
	return lease.Lease, max(0, lease.expiry.Sub(k.config.Now())), nil
}

// SortByExpiry sorts leases as etcd lists them: those that expire first come
// first. A member that does not lead knows of no expiry, and leaves them as they
// are.
func (k *Keeper) SortByExpiry(ids []int64) {
	if _, err := k.lead(); err != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	slices.SortStableFunc(ids, func(a, b int64) int {
		return k.expiryLocked(a).Compare(k.expiryLocked(b))
	})
}

// expiryLocked is that of a lease that is gone already, too: long ago.
func (k *Keeper) expiryLocked(id int64) time.Time {
	if lease, ok := k.leases[id]; ok {
		return lease.expiry
	}
	return time.Time{}
}

// confirm checks that this member is the leader now, and that it has applied the grant
// and the revocation of the lease, if they were acknowledged. quorum is that of a follower that asks.
func (k *Keeper) confirm(ctx context.Context, id int64, quorum replica.Quorum) (uint64, error) {
	before, err := k.lead()
	if err != nil {
		return 0, err
	}
	revoking := k.config.Revoking != nil && k.config.Revoking(id)
	k.mu.Lock()
	known := k.leases[id] != nil && !revoking
	k.mu.Unlock()
	if known && quorum.Term == before && k.config.Replica.ConfirmedBy(quorum) {
		return before, nil
	}
	confirm := k.config.Replica.Linearize
	if known {
		confirm = k.config.Confirm
	}
	leading, stop := k.whileLeading(ctx, before)
	defer stop()
	if err := confirm(leading); errors.Is(context.Cause(leading), ErrNotLeader) {
		return 0, ErrNotLeader
	} else if err != nil {
		return 0, err
	}
	after, err := k.lead()
	if err == nil && before != after {
		err = ErrNotLeader
	}
	return after, err
}

// whileLeading returns a context that ends with ErrNotLeader soon after the term. A leader that was
// deposed because of its disk may not catch up before the lease has expired.
func (k *Keeper) whileLeading(ctx context.Context, term uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var check func()
	check = func() {
		if now, leading := k.config.Replica.Leading(); !leading || now != term {
			cancel(ErrNotLeader)
		} else if ctx.Err() == nil {
			time.AfterFunc(retryInterval, check)
		}
	}
	first := time.AfterFunc(retryInterval, check)
	return ctx, func() { first.Stop(); cancel(nil) }
}

func seconds(n int64) time.Duration {
	if n > int64(math.MaxInt64/time.Second) {
		return math.MaxInt64
	}
	return time.Duration(n) * time.Second
}

// wholeSeconds rounds up: a TTL is a minimum.
func wholeSeconds(d time.Duration) int64 {
	return int64(math.Ceil(d.Seconds()))
}
