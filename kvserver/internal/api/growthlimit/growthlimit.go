// Package growthlimit finds the narrowest prefix that is about to fill the quota, and refuses its growth.
// DESIGN.md has the rules.
//
// Every member sees all writes, and decides for its own clients before it proposes a write. Nothing
// is replicated, so members may differ in flags and releases.
package growthlimit

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/kvserver/internal/store/mvcc"
)

// Space is the store; see machine.Space.
type Space interface {
	InUse() int64
	Purged() int64
}

// Guard follows the growth of the prefixes on one member. It is safe for concurrent use.
type Guard struct {
	quota  int64
	logger *slog.Logger

	mu sync.Mutex
	tree
	round           int64 // the sum of Round over the resources
	periods         []period
	inUse, revision int64
	counted         int64 // the revision up to which the loaded accounts have all changes

	// These can be read without mu.
	limited, excused atomic.Int64
}

// New returns a guard for a positive quota in bytes.
func New(quota int64, logger *slog.Logger) *Guard {
	return &Guard{quota: quota, logger: logger, tree: tree{accounts: map[string]*account{}}}
}

// Excused is the bytes in use that do not count for the quota: the old versions of limited prefixes,
// until they are compacted. Deleting objects with finalizers writes each of them again, which would
// stop the cluster after all.
func (g *Guard) Excused() int64 { return g.excused.Load() }

func (g *Guard) free() int64 { return g.quota - g.inUse + g.Excused() }

// room has a minimum: the rest may have gone to vital keys, which is no fault of the next writer.
func (g *Guard) room() int64 { return max(g.free(), g.quota/200) }

// relaxed reports whether there is too much room to count. Once begun, counting goes on down to a
// lower level, or compactions would hide the deletions that belong to counted keys.
func (g *Guard) relaxed() bool {
	if len(g.accounts) == 0 {
		return g.quota-g.inUse >= g.quota/5
	}
	return g.quota-g.inUse >= g.quota/4
}

// Note counts a change that this member applies.
func (g *Guard) Note(change mvcc.Written) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if change.Revision <= g.counted {
		return
	}
	g.inUse, g.revision = change.InUse, change.Revision
	if g.relaxed() {
		return
	}
	a := g.find(change.Key, true)
	if a == nil {
		return
	}
	live, written := effectOf(change)
	g.grow(a, live)
	switch limited := a.limited(); {
	case limited.closed():
		g.record(a, writes{}, change.Bytes)
		l := limited.Limit
		if !change.Created {
			l.Enlarged = max(0, l.Enlarged+live)
		}
		if l.Until == 0 && limited.Grown <= l.Start/2 {
			l.Until = change.Revision
		}
		return
	case limited != nil:
		g.record(a, writes{created: written.created, deleted: written.deleted}, written.rewritten)
	default:
		g.record(a, written, 0)
	}
	if live > 0 {
		g.judgeLive(a)
	}
	if change.Deleted == 0 {
		g.judgeOld(a.below(nil))
	}
}

func effectOf(change mvcc.Written) (live int64, written writes) {
	switch {
	case change.Created:
		return change.Bytes, writes{created: change.Bytes}
	case change.Deleted > 0:
		return -change.Deleted, writes{deleted: change.Deleted}
	}
	return change.Enlarged, writes{rewritten: change.Bytes}
}

// Run ends limits that are no longer needed, and saves the accounts in file, until ctx ends.
func (g *Guard) Run(ctx context.Context, space Space, file string) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	defer g.save(file)
	var saved int64
	for seconds := 1; ; seconds++ {
		select {
		case <-ticker.C:
			newMinute := seconds%60 == 0
			g.review(space, newMinute)
			if limited := g.limited.Load(); newMinute || limited != saved {
				g.save(file)
				saved = limited
			}
		case <-ctx.Done():
			return
		}
	}
}

func (g *Guard) review(space Space, newMinute bool) {
	purged, inUse := space.Purged(), space.InUse()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inUse = inUse
	g.forget(purged)
	for _, a := range g.accounts {
		if a.Limit != nil {
			g.reviewLimit(a, purged, newMinute)
		}
	}
	switch {
	case g.relaxed():
		g.forget(math.MaxInt64)
		g.resources, g.round = nil, 0
		clear(g.accounts)
	case len(g.accounts) >= maxAccounts:
		g.resources = g.prune(g.resources, g.quota/2000)
	}
}

// Limits returns the limited prefixes by name.
func (g *Guard) Limits() (limits []Limit) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range g.accounts {
		if a.Limit != nil {
			limits = append(limits, Limit{a.name(), a.Limit.Cause})
		}
	}
	slices.SortFunc(limits, func(a, b Limit) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Cause, b.Cause))
	})
	return slices.Compact(limits) // prefixes that are not UTF-8 can have the same name
}
