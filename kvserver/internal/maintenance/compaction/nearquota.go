package compaction

import (
	"context"
	"slices"
	"time"
)

const (
	// clientPatience is for how long a client that has compacted is relied on: three rounds of a kube-apiserver.
	clientPatience = 15 * time.Minute
	// LookInterval is how often NearQuota has to be woken while nothing is written.
	LookInterval = 10 * time.Second
	// stepsOfQuota is the number of steps in which the old versions are measured.
	stepsOfQuota = 1000
)

// NearQuota compacts the older half of the old versions when the quota is three quarters full and no client compacts.
// The leader decides from the store alone, so that a restart or an election repeats no compaction. Every member
// runs one, because the next leader must know whether a client compacts.
type NearQuota struct {
	// Config has Leading, Compact, Clock and Logger.
	Config
	Quota int64
	// InUse is the bytes that count for the quota, and Compacted the revision of the last compaction.
	InUse, Compacted func() int64
	// NoSpace reports whether the alarm NOSPACE is raised.
	NoSpace func() bool
	// OldVersions is mvcc.Store.OldVersions.
	OldVersions func(ctx context.Context, after int64, fn func(rev, bytes int64)) (last int64, err error)
	// ByClients counts the compactions that clients have asked any member for.
	ByClients func() int64
	// Settle returns when this member has applied all earlier compactions, and has freed their space.
	Settle func(context.Context) error

	byClients int64
	clientAt  time.Time
	// compactedAtStart is when the member started with a compacted history. It does not know who has compacted.
	compactedAtStart time.Time

	// steps has the old versions between the last compaction and the revision measured.
	steps    []step
	measured int64
	// lookedAt and lookedAtUse describe the last look that found too little to free.
	lookedAt    time.Time
	lookedAtUse int64
}

// step is the bytes that a compaction at last frees, beyond those of the steps before.
type step struct{ last, bytes int64 }

// Threshold is the use from which Look has to be called after each write.
func (n *NearQuota) Threshold() int64 { return n.Quota / 4 * 3 }

// Begin makes it wait for a client that may have compacted before this member started. clientKnown says that one has.
func (n *NearQuota) Begin(clientKnown bool) {
	if clientKnown {
		n.clientAt = n.Clock.Now()
	} else if n.Compacted() > 0 {
		n.compactedAtStart = n.Clock.Now()
	}
}

// Look compacts if that is due. Only one goroutine may call it.
func (n *NearQuota) Look(ctx context.Context) {
	if n.target(ctx) == 0 {
		return
	}
	// The use may still include what an earlier leader has compacted.
	if err := n.Settle(ctx); err != nil {
		return
	}
	if rev := n.target(ctx); rev > 0 {
		n.compact(ctx, rev)
	}
}

// target returns the revision to compact at, or 0.
func (n *NearQuota) target(ctx context.Context) int64 {
	used := n.InUse()
	if n.leftToClient(used) || used < n.Threshold() || !n.Leading() {
		return 0
	}
	if unchanged := used < n.lookedAtUse+n.Quota/stepsOfQuota && n.Clock.Since(n.lookedAt) < LookInterval/2; unchanged {
		return 0
	}
	old := n.measure(ctx)
	if old < n.leastOld(used) {
		n.lookedAt, n.lookedAtUse = n.Clock.Now(), used
		return 0
	}
	// The half is one of bytes. The older half of the revisions can be tiny, and would then never be worth a compaction.
	var freed int64
	for _, s := range n.steps {
		if freed += s.bytes; freed >= old/2 {
			return s.last
		}
	}
	return 0
}

// leastOld is the size of the old versions from which their half is worth the history that clients lose with it.
// The growth limit refuses a client for its old versions only at eight times as much.
func (n *NearQuota) leastOld(used int64) int64 {
	free := n.Quota - used
	if n.NoSpace() {
		free = 0 // no client can use it, and the alarm ends only when a tenth of the quota is free
	}
	return max(free/2, n.Quota/100)
}

func (n *NearQuota) leftToClient(used int64) bool {
	if count := n.ByClients(); count != n.byClients {
		n.byClients, n.clientAt = count, n.Clock.Now()
	}
	recent := func(at time.Time) bool { return !at.IsZero() && n.Clock.Since(at) < clientPatience }
	// A client that may not exist is awaited only while that costs no write.
	return recent(n.clientAt) || recent(n.compactedAtStart) && used < n.Quota/10*9
}

// measure returns the size of the old versions. It reads only the changes that it has not seen.
func (n *NearQuota) measure(ctx context.Context) (old int64) {
	last, err := n.OldVersions(ctx, n.measured, func(rev, bytes int64) {
		if i := len(n.steps) - 1; i >= 0 && (n.steps[i].last == rev || n.steps[i].bytes < n.Quota/stepsOfQuota) {
			n.steps[i] = step{rev, n.steps[i].bytes + bytes}
		} else {
			n.steps = append(n.steps, step{rev, bytes})
		}
	})
	if err != nil {
		if ctx.Err() == nil {
			n.Logger.Warn("cannot measure the old versions for the compaction near the quota; retrying", "error", err)
		}
		n.steps, n.measured = nil, 0
		return 0
	}
	compacted := n.Compacted()
	n.steps, n.measured = slices.DeleteFunc(n.steps, func(s step) bool { return s.last <= compacted }), last
	for _, s := range n.steps {
		old += s.bytes
	}
	return old
}
