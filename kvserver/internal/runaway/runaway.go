// Package runaway finds the resource that is about to fill the quota, and refuses its growth.
//
// Growth counts while more than four fifths of the quota are in use. A resource is limited when it
// has grown by more than the room that is left, so each one can take about half of the room that the
// one before it has left. The limit ends when the room is twice its growth, or half of the quota.
//
// Every member sees all writes, and decides for its own clients before it proposes a write. Nothing
// is replicated or stored, so members may differ in flags and releases.
package runaway

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/mvcc"
)

const (
	// maxAccounts bounds the memory. Further resources share the account of the keys without a prefix.
	maxAccounts = 4096
	// markBytes is by how much the mark of a deletion enlarges an object at most.
	markBytes = 256
	// maxKeyBytes bounds the updates of one key of a limited resource in a minute.
	maxKeyBytes = 256 << 10
	// Every minute one fadeShare of the new keys stops counting as growth: half of them in a day.
	fadeShare = 2048
)

// Cause is how a resource grows.
type Cause string

// The causes are labels of a metric: do not change them.
const (
	NewKeys  Cause = "new keys"
	Rewrites Cause = "rewritten keys"
)

// Limit is a resource whose growth is refused. It is also the error of a refused write.
type Limit struct {
	Resource string
	Cause    Cause
}

func (l Limit) Error() string {
	fix := "delete the keys that are not needed"
	if l.Cause == Rewrites {
		fix = "stop the client that rewrites them"
	}
	return fmt.Sprintf("musterd: the growth of %s is refused, because its %s have almost filled the quota; %s, and the limit ends after a compaction", l.Resource, l.Cause, fix)
}

func (a *account) limit() Limit {
	return Limit{cmp.Or(strings.ToValidUTF8(a.prefix, "?"), "(other keys)"), a.cause}
}

// Space is the store; see machine.Space.
type Space interface {
	InUse() int64
	Purged() int64
}

// Guard follows the growth of the resources on one member. It is safe for concurrent use.
type Guard struct {
	quota  int64
	logger *slog.Logger

	mu       sync.Mutex
	accounts map[string]*account
	// These are sums over the accounts, and can be read without mu.
	limited, excused atomic.Int64
}

// New returns a guard for a positive quota in bytes.
func New(quota int64, logger *slog.Logger) *Guard {
	return &Guard{quota: quota, logger: logger, accounts: map[string]*account{}}
}

// Excused is the bytes in use that do not count for the quota: the updates and deletions of limited
// resources, until they are compacted. Deleting objects with finalizers writes each of them again,
// which would stop the cluster after all.
func (g *Guard) Excused() int64 { return g.excused.Load() }

// find returns the account of a key, or nil. The caller holds mu.
func (g *Guard) find(key []byte, open bool) *account {
	if len(g.accounts) == 0 && !open {
		return nil
	}
	prefix, vital := resourceOf(key)
	if vital {
		return nil
	}
	if g.accounts[string(prefix)] == nil && len(g.accounts) >= maxAccounts {
		prefix = nil
	}
	a := g.accounts[string(prefix)]
	if a == nil && open {
		a = &account{prefix: string(prefix), updated: map[string]int64{}}
		g.accounts[a.prefix] = a
	}
	return a
}

// Note counts a change that this member applies.
func (g *Guard) Note(change mvcc.Written) {
	g.mu.Lock()
	defer g.mu.Unlock()
	room := g.quota - change.InUse + g.Excused()
	grows := room < g.quota/5 && change.Deleted == 0
	a := g.find(change.Key, grows)
	if a == nil || !grows && change.Deleted == 0 && a.cause == "" {
		return
	}
	before := a.old.excused
	a.note(change, g.quota/1000)
	g.excused.Add(a.old.excused - before)
	// The rest of the room may have gone to vital keys, which is no fault of the next writer.
	allowed := max(room, g.quota/200)
	switch {
	case !grows || a.cause == NewKeys:
	case a.created() > allowed, a.growth() > allowed && a.created() >= a.old.rewritten:
		g.begin(a, NewKeys)
	case a.growth() > allowed && a.cause == "":
		g.begin(a, Rewrites)
	}
}

func (g *Guard) begin(a *account, cause Cause) {
	if a.cause == "" {
		g.limited.Add(1)
	}
	a.cause = cause
	g.logger.Warn("the quota is almost full; refusing the growth of one resource", "resource", a.limit().Resource, "cause", cause, "hint", "run muster top")
}

// Run ends limits that are no longer needed, until ctx ends.
func (g *Guard) Run(ctx context.Context, space Space) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for seconds := 1; ; seconds++ {
		select {
		case <-ticker.C:
			g.review(space, seconds%60 == 0)
		case <-ctx.Done():
			return
		}
	}
}

func (g *Guard) review(space Space, newMinute bool) {
	purged, room := space.Purged(), g.quota-space.InUse()
	g.mu.Lock()
	defer g.mu.Unlock()
	for prefix, a := range g.accounts {
		before := a.old.excused
		a.forget(purged)
		g.excused.Add(a.old.excused - before)
		if newMinute {
			clear(a.updated)
			if a.cause == "" {
				a.kept -= (a.kept + fadeShare - 1) / fadeShare
			}
		}
		if a.cause != "" && room > min(2*a.growth(), g.quota/2) {
			a.cause, a.enlarged = "", 0
			g.limited.Add(-1)
			g.logger.Info("the resource may grow again", "resource", a.limit().Resource)
		}
		if a.cause == "" && a.kept == 0 && len(a.periods) == 0 {
			delete(g.accounts, prefix)
		}
	}
}

// Limits returns the limited resources by name.
func (g *Guard) Limits() (limits []Limit) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range g.accounts {
		if a.cause != "" {
			limits = append(limits, a.limit())
		}
	}
	slices.SortFunc(limits, func(a, b Limit) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Cause, b.Cause))
	})
	return slices.Compact(limits) // prefixes that are not UTF-8 can have the same name
}

// Covers reports whether a put of key needs Admit.
func (g *Guard) Covers(key []byte) bool {
	if g.limited.Load() == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.find(key, false)
	return a != nil && a.cause != ""
}

// Admit returns a Limit if a put is refused. current is nil for a new key.
func (g *Guard) Admit(key, value []byte, current *mvccpb.KeyValue) error {
	added := int64(len(value) - len(current.GetValue()))
	deleting := added < 0 || added <= markBytes && isTerminating(value) && !isTerminating(current.GetValue())
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.find(key, false)
	if a == nil || a.cause == "" {
		return nil
	}
	var admitted bool
	switch {
	case current == nil:
		admitted = a.cause == Rewrites
	case deleting:
		admitted = g.Excused() < 2*g.quota // the disk has to hold it
	case added > markBytes && (a.cause == NewKeys || a.enlarged+added > g.quota/100):
	case g.Excused() < g.quota && a.updated[string(key)] < min(g.quota/1000, maxKeyBytes):
		a.updated[string(key)] += int64(len(key) + len(value))
		a.enlarged += added
		admitted = true
	}
	if !admitted {
		return a.limit()
	}
	return nil
}
