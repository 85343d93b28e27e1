// Package comparemembers lets a member find out that its own data is wrong. DESIGN.md has the rules.
package comparemembers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/maintenance/comparemembers/comparisonpb"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// RecordFile is in the data directory of a member that has stopped, and has the cause. Without it, a restarted
// member would serve its data until the next comparison.
const RecordFile = "wrong-data"

// Store has the keys; see machine.History.
type Store interface {
	HashKV(ctx context.Context, rev int64) (mvcc.KVHash, error)
	HashAt(ctx context.Context, rev int64) (mvcc.KVHash, error)
	VerifyStep(ctx context.Context, now time.Time) (done bool, err error)
	Verified() time.Time
	UnconfirmedCopy() uint64
	ConfirmCopy(number uint64) error
}

// Config is what a Checker needs. All fields are required.
type Config struct {
	Self    uint64
	Store   Store
	Members func() []machine.Member
	Conn    func(ctx context.Context, member uint64) (grpc.ClientConnInterface, error)
	// Interval is the time between two comparisons, and Patience how long a connection or a member that lags may take.
	Interval, Patience time.Duration
	// OnDamage is called in each Interval in which Verify finds damage.
	OnDamage func(context.Context)
	Logger   *slog.Logger
	Load     *periodic.Load
}

// Checker examines the data of one member.
type Checker struct {
	config Config
	damage atomic.Pointer[error]
	equal  atomic.Int64 // the last time at which another member had the same hash, in nanoseconds
	// notCompared and notVerified say why the last attempt was given up.
	notCompared, notVerified atomic.Pointer[string]

	passBegan time.Time // in this process; belongs to Verify

	comparing sync.Mutex
	turn      int // the next member to ask alone

	mu sync.Mutex
	// differing has the other members whose data is wrong, and 0 if no majority says whose is.
	differing map[uint64]bool
}

// New returns a Checker.
func New(config Config) *Checker { return &Checker{config: config, differing: map[uint64]bool{}} }

// Compare returns nil when ctx ends, and an error when this member must stop.
func (c *Checker) Compare(ctx context.Context) error {
	for wait(ctx, c.config.Interval) {
		if err := c.CompareOnce(ctx); err != nil {
			return err
		}
	}
	return nil
}

// CompareOnce returns an error if this member must stop. It has told the others then.
func (c *Checker) CompareOnce(ctx context.Context) error {
	c.comparing.Lock()
	defer c.comparing.Unlock()
	if c.round(ctx) == nil {
		return nil
	}
	// A second round excludes a fault in the computation of a hash. HashKV renews the parts that HashAt keeps in memory.
	if _, err := c.config.Store.HashKV(ctx, 0); err != nil && ctx.Err() == nil {
		c.config.Logger.Warn("cannot hash the whole history", "error", err)
	}
	err := c.round(ctx)
	if err != nil {
		c.announce(ctx)
	}
	return err
}

// round returns an error if the data of this member is wrong, and a majority can go on without it.
func (c *Checker) round(ctx context.Context) error {
	defer c.notCompared.CompareAndSwap(c.notCompared.Load(), nil) // unless this round has a new reason
	others, voters := c.otherVoters()
	if len(others) == 0 {
		c.note(0, false)
		return nil
	}
	damage := c.Damage() // before the questions: this member has refused the others since then
	own, copied, err := c.hash(ctx, 0)
	if err != nil {
		if ctx.Err() == nil {
			c.config.Logger.Warn("cannot compare the data of the members", "error", err)
			c.notCompared.Store(new("its keys cannot be hashed: " + err.Error()))
		}
		return nil
	}
	c.turn = (c.turn + 1) % len(others)
	if damage == nil && len(c.Differing()) == 0 {
		if a := c.ask(ctx, others[c.turn], own); a.compared && a.hash == own.Hash {
			c.equal.Store(time.Now().UnixNano())
			return nil
		}
	}
	votes := copied == 0 && voters > len(others)
	return c.judge(own, votes, damage, c.askAll(ctx, others, own), voters)
}

// otherVoters also returns the number of all voters.
func (c *Checker) otherVoters() (others []machine.Member, voters int) {
	for _, m := range c.config.Members() {
		if m.Learner {
			continue
		}
		if voters++; m.ID != c.config.Self {
			others = append(others, m)
		}
	}
	return others, voters
}

// hash also returns the number of an unconfirmed copy, even of one that was installed meanwhile.
func (c *Checker) hash(ctx context.Context, rev int64) (_ mvcc.KVHash, copied uint64, _ error) {
	copied = c.config.Store.UnconfirmedCopy()
	hash, err := c.config.Store.HashAt(c.inBackground(ctx), rev)
	return hash, max(copied, c.config.Store.UnconfirmedCopy()), err
}

func (c *Checker) askAll(ctx context.Context, others []machine.Member, own mvcc.KVHash) []answer {
	answers := make([]answer, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() { answers[i] = c.ask(ctx, m, own) })
	}
	asking.Wait()
	return answers
}

type answer struct {
	machine.Member
	// compared reports that hash is of the same revision and compaction as that of this member.
	compared bool
	// copied reports an unconfirmed copy, which is no witness.
	copied bool
	hash   uint32
}

// tally returns for each hash how many members have it, and the names of the witnesses among them.
func tally(answers []answer) (holders map[uint32]int, witnesses map[uint32][]string) {
	holders, witnesses = map[uint32]int{}, map[uint32][]string{}
	for _, a := range answers {
		if !a.compared {
			continue
		}
		if holders[a.hash]++; !a.copied {
			witnesses[a.hash] = append(witnesses[a.hash], a.Name)
		}
	}
	return holders, witnesses
}

func (c *Checker) judge(own mvcc.KVHash, votes bool, damage error, answers []answer, voters int) error {
	holders, witnesses := tally(answers)
	for hash, count := range holders {
		if damage != nil && count > voters/2 { // damage needs no witness, only a quorum that goes on
			return damage
		}
		if names := witnesses[hash]; hash != own.Hash && len(names) > voters/2 {
			return fmt.Errorf("the keys of this member differ from those of %s at revision %d", strings.Join(names, ", "), own.Revision)
		}
	}
	agreeing := len(witnesses[own.Hash])
	if votes {
		agreeing++
	}
	decided, differ := agreeing > voters/2, false
	for _, a := range answers {
		if !a.compared {
			continue
		}
		if a.hash == own.Hash {
			c.equal.Store(time.Now().UnixNano())
		} else {
			differ = true
			c.config.Logger.Error("the keys of another member differ", "member", a.Name, "revision", own.Revision, "this member has the majority", decided)
		}
		c.note(a.ID, decided && a.hash != own.Hash)
	}
	if decided || differ || !slices.ContainsFunc(answers, func(a answer) bool { return !a.compared }) {
		c.note(0, differ && !decided)
	}
	return nil
}

func (c *Checker) ask(ctx context.Context, m machine.Member, own mvcc.KVHash) answer {
	var response *comparisonpb.HashResponse
	client, err := c.client(ctx, m.ID)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, c.config.Patience+hashTimeout)
		defer cancel()
		response, err = client.Hash(ctx, &comparisonpb.HashRequest{Revision: own.Revision})
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.config.Logger.Warn("the data of a member is not compared: its hash has not arrived", "member", m.Name, "within", hashTimeout)
			c.notCompared.Store(new(fmt.Sprintf("the hash of %s has not arrived within %v", m.Name, hashTimeout)))
		}
	}
	if err != nil {
		c.config.Logger.Debug("cannot compare the data of a member", "member", m.Name, "error", err)
	}
	hashed := response.GetHashed() || response.GetHashedCopy()
	return answer{m, hashed && response.GetCompactRevision() == own.Compacted, response.GetHashedCopy(), response.GetHash()}
}

const hashTimeout = time.Minute

func (c *Checker) client(ctx context.Context, member uint64) (comparisonpb.ComparisonClient, error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Patience)
	defer cancel()
	conn, err := c.config.Conn(ctx, member)
	return comparisonpb.NewComparisonClient(conn), err
}

// announce lets the others name this member in their metrics, which it cannot do itself any more.
func (c *Checker) announce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Patience)
	defer cancel()
	var telling sync.WaitGroup
	for _, m := range c.config.Members() {
		if m.ID == c.config.Self {
			continue
		}
		telling.Go(func() {
			if client, err := c.client(ctx, m.ID); err == nil {
				_, _ = client.Stops(ctx, &comparisonpb.StopsRequest{Member: c.config.Self}) // the alert of a member that is down remains
			}
		})
	}
	telling.Wait()
}

func (c *Checker) note(member uint64, differs bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.differing, member); differs {
		c.differing[member] = true
	}
}

// Differing returns the names of the present members whose data is wrong, this one included. An empty
// name says that members differ, and no majority agrees.
func (c *Checker) Differing() (names []string) {
	members := c.config.Members()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.differing[0] {
		names = append(names, "")
	}
	for _, m := range members {
		if c.differing[m.ID] || m.ID == c.config.Self && c.Damage() != nil {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Skipped says why the last comparison or the last step of Verify was given up; empty if neither was.
func (c *Checker) Skipped() string {
	return *cmp.Or(c.notVerified.Load(), c.notCompared.Load(), new(""))
}

// Equal returns when another member last had the same hash, or the zero time.
func (c *Checker) Equal() time.Time {
	if at := c.equal.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

func (c *Checker) inBackground(ctx context.Context) context.Context {
	return mvcc.WithPauses(ctx, c.config.Load.PartTime(nil))
}

// wait reports whether ctx has lasted for d.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
