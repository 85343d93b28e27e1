// Package corruptcheck compares the data of the members of a cluster and finds the
// members that differ. All members apply the same changes, so they must have the
// same hash at the same revision if they were compacted at the same revision. Other
// hashes cannot be compared.
package corruptcheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jonboulle/clockwork"
	"google.golang.org/grpc"

	"muster/kvserver/hint"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/report"
)

// ErrCorrupt is returned when the data of this member differs from that of the other
// members.
var ErrCorrupt = report.Damaged.Wrap(errors.New("the data of this member is corrupt: it differs from the data of the other members"))

// Keys are hashed; see machine.History.
type Keys interface {
	HashAt(ctx context.Context, rev int64) (mvcc.KVHash, error)
	CompactionHashes(ctx context.Context) ([]mvcc.KVHash, error)
}

// Config is what a checker works with. All fields are required.
type Config struct {
	// Self is this member.
	Self uint64
	Keys Keys
	// Members are all members, this one included.
	Members func() []uint64
	// Conn is a connection to another member's peer port.
	Conn func(ctx context.Context, member uint64) (grpc.ClientConnInterface, error)
	// Revisions are this member's current and its compacted revision.
	Revisions func() (current, compacted int64)
	// Linearize returns once everything that any member has applied before the
	// call is applied here.
	Linearize func(ctx context.Context) error
	// Leading tells whether this member leads.
	Leading func() bool
	// Alarm raises the alarm CORRUPT for a member; 0 stands for the cluster.
	Alarm func(ctx context.Context, member uint64) error
	// Reach is how long the connection to a member may take.
	Reach time.Duration
	// Timeout bounds Linearize and Alarm.
	Timeout time.Duration
	Clock   clockwork.Clock
	Logger  *slog.Logger
}

// A reachable member may take hashTimeout to read its keys, and hashFactor times as long as this
// member took.
const (
	hashTimeout = time.Minute
	hashFactor  = 4
)

// Checker compares this member with the others. Its methods are for one
// goroutine, except that Watch and WatchCompactions may run beside each other.
type Checker struct {
	Config
	checked int64 // the last compaction that was equal everywhere
}

// New returns a checker.
func New(config Config) *Checker { return &Checker{Config: config} }

// Watch checks the present state every interval while this member leads, until
// ctx ends.
func (c *Checker) Watch(ctx context.Context, interval time.Duration) {
	c.every(ctx, interval, c.Check)
}

// WatchCompactions checks the compactions every interval while this member
// leads, until ctx ends.
func (c *Checker) WatchCompactions(ctx context.Context, interval time.Duration) {
	c.every(ctx, interval, c.CheckCompactions)
}

func (c *Checker) every(ctx context.Context, interval time.Duration, check func(context.Context) error) {
	ticker := c.Clock.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.Chan():
		case <-ctx.Done():
			return
		}
		if !c.Leading() {
			continue
		}
		if err := check(ctx); err != nil && ctx.Err() == nil {
			c.Logger.Warn("cannot compare the data of the members", "error", err)
		}
	}
}

// hashPresent returns the hash of this member, and the question for the others.
func (c *Checker) hashPresent(ctx context.Context) (mvcc.KVHash, question, error) {
	began := c.Clock.Now()
	own, err := c.Keys.HashAt(ctx, 0)
	if err != nil {
		return own, question{}, fmt.Errorf("hash the keys: %w", err)
	}
	return own, question{revision: own.Revision, took: c.Clock.Since(began)}, nil
}

// CheckSelf compares the data of this member with the other members before it serves
// clients. It returns ErrCorrupt unless most of the compared members, including this
// one, have the same data.
func (c *Checker) CheckSelf(ctx context.Context) error {
	own, q, err := c.hashPresent(ctx)
	if err != nil {
		return err
	}
	differing := 0
	compared := matching(own, c.ask(ctx, q))
	for _, each := range compared {
		if each.hash.Hash != own.Hash {
			differing++
			c.Logger.Error("another member has different data", "member", id(each.member), "its hash", each.hash.Hash,
				"hash", own.Hash, "revision", own.Revision, "compact revision", own.Compacted)
		}
	}
	if differing > 0 && 2*differing >= len(compared)+1 {
		return hint.Add(fmt.Errorf("%w (%d of %d members have a different hash at revision %d)", ErrCorrupt, differing, len(compared), own.Revision), "remove this member, delete its --data-dir and add it again")
	}
	c.Logger.Info("corruption check passed: this member has the same data as the other members", "revision", own.Revision, "members compared", len(compared))
	return nil
}

// Check compares the present data of all members and raises the alarm for
// those that differ from most.
func (c *Checker) Check(ctx context.Context) error {
	own, q, err := c.hashPresent(ctx)
	if err != nil {
		return err
	}
	answers := c.ask(ctx, q)
	if err := c.linearize(ctx); err != nil {
		return err
	}
	current, compacted := c.Revisions()
	for _, each := range answers {
		if each.err == nil && (each.hash.Current > current || each.hash.Compacted > compacted) {
			c.Logger.Error("the data of a member is ahead of the leader", "member", id(each.member), "revision", each.hash.Current, "compact revision", each.hash.Compacted,
				"leader's revision", current, "leader's compact revision", compacted)
			return c.alarm(ctx, each.member)
		}
	}
	return c.judge(ctx, own, q, answers)
}

// CheckCompactions compares the stored hashes of the last compactions, starting with
// the newest, until one was compared on all members, and raises the alarm as Check
// does. Unlike in Check, a member may be behind if it has made the same compaction.
func (c *Checker) CheckCompactions(ctx context.Context) error {
	hashes, err := c.Keys.CompactionHashes(ctx)
	if err != nil {
		return fmt.Errorf("hash the keys: %w", err)
	}
	for _, own := range slices.Backward(hashes) {
		if own.Revision <= c.checked {
			return nil
		}
		q := question{revision: own.Revision, compaction: true}
		answers := c.ask(ctx, q)
		found := c.holders(own, answers)
		if len(found.members) > 1 {
			return c.judge(ctx, own, q, answers)
		}
		if !found.missing {
			c.checked = own.Revision
			return nil
		}
	}
	return nil
}

// holders tells which members have which hash.
type holders struct {
	members map[uint32][]uint64
	// most is the hash of more than half of the members, if there is one.
	most    uint32
	decided bool
	missing bool // a member could not be compared
}

func (c *Checker) holders(own mvcc.KVHash, answers []answer) holders {
	compared := matching(own, answers)
	h := holders{members: map[uint32][]uint64{own.Hash: {c.Self}}, missing: len(compared) < len(answers)}
	for _, each := range compared {
		h.members[each.hash.Hash] = append(h.members[each.hash.Hash], each.member)
	}
	for hash, members := range h.members {
		if 2*len(members) > len(answers)+1 {
			h.most, h.decided = hash, true
		}
	}
	return h
}

// judge raises the alarm for the members whose hash differs from that of the
// majority, or for the whole cluster if there is no majority. Before that it waits
// for members that could not be compared: they may only be behind.
func (c *Checker) judge(ctx context.Context, own mvcc.KVHash, q question, answers []answer) error {
	found := c.holders(own, answers)
	for deadline := c.Clock.Now().Add(c.Timeout); len(found.members) > 1 && !found.decided && found.missing && c.Clock.Now().Before(deadline); {
		select {
		case <-c.Clock.After(c.Reach / 4):
		case <-ctx.Done():
			return ctx.Err()
		}
		found = c.holders(own, c.ask(ctx, q))
	}
	if len(found.members) == 1 {
		return nil
	}
	var blamed []uint64
	for hash, members := range found.members {
		c.Logger.Error("the data of the members differs", "revision", own.Revision, "compact revision", own.Compacted, "hash", hash, "members", ids(members))
		if !found.decided || hash != found.most {
			blamed = append(blamed, members...)
		}
	}
	if !found.decided {
		blamed = []uint64{0}
	}
	var errs []error
	for _, member := range blamed {
		errs = append(errs, c.alarm(ctx, member))
	}
	return errors.Join(errs...)
}

// question is what members are asked.
type question struct {
	revision   int64
	compaction bool
	took       time.Duration // this member's own answer
}

// answer is that of one member.
type answer struct {
	member uint64
	hash   mvcc.KVHash
	err    error
}

// ask asks all other members at once.
func (c *Checker) ask(ctx context.Context, q question) []answer {
	var answers []answer
	for _, member := range c.Members() {
		if member != c.Self {
			answers = append(answers, answer{member: member})
		}
	}
	var asking sync.WaitGroup
	for i := range answers {
		asking.Go(func() {
			a := &answers[i]
			if a.hash, a.err = c.askMember(ctx, a.member, q); a.err != nil && ctx.Err() == nil {
				c.Logger.Info("cannot compare the data of a member", "member", id(a.member), "revision", q.revision, "error", a.err)
			}
		})
	}
	asking.Wait()
	return answers
}

func (c *Checker) askMember(ctx context.Context, member uint64, q question) (mvcc.KVHash, error) {
	connecting, cancel := context.WithTimeout(ctx, c.Reach)
	defer cancel()
	conn, err := c.Conn(connecting, member)
	if err != nil {
		return mvcc.KVHash{}, err
	}
	ctx, cancel = context.WithTimeout(ctx, hashTimeout+hashFactor*q.took)
	defer cancel()
	return ask(ctx, conn, q)
}

// comparable are the answers that have to be equal to own.
func matching(own mvcc.KVHash, answers []answer) []answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool {
		return a.err != nil || a.hash.Revision != own.Revision || a.hash.Compacted != own.Compacted
	})
}

func (c *Checker) linearize(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.Linearize(ctx)
}

func (c *Checker) alarm(ctx context.Context, member uint64) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if err := c.Alarm(ctx, member); err != nil {
		return fmt.Errorf("raise alarm CORRUPT for member %s: %w", id(member), err)
	}
	return nil
}

func id(member uint64) string { return fmt.Sprintf("%x", member) }

func ids(members []uint64) []string {
	out := make([]string, len(members))
	for i, member := range members {
		out[i] = id(member)
	}
	return out
}
