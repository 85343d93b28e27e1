package compaction

import (
	"context"
	"time"
)

const (
	// clientPatience is for how long a client that has compacted is relied on: three rounds of a kube-apiserver.
	clientPatience = 15 * time.Minute
	// LookInterval is how often NearQuota has to be woken while nothing is written.
	LookInterval = 10 * time.Second
)

// NearQuota compacts the older half of the history when the quota is three quarters full and no client compacts.
// Every member runs one, because each refuses the writes of its own clients.
type NearQuota struct {
	// Config has Revision, Compact, Clock and Logger.
	Config
	Quota int64
	// InUse is the bytes that count for the quota, and Compacted the revision of the last compaction.
	InUse, Compacted func() int64
	// ByClients counts the compactions that clients have asked any member for.
	ByClients func() int64
	// Settle returns when this member has applied all earlier compactions, and has freed their space.
	Settle func(context.Context) error

	byClients int64
	clientAt  time.Time
	// next is the use at which the history is halved again; 0 before the first time.
	next     int64
	halvedAt time.Time
}

// ExpectClient makes it wait for a client that has compacted before this member started.
func (n *NearQuota) ExpectClient() { n.clientAt = n.Clock.Now() }

// Look compacts if that is due. Only one goroutine may call it.
func (n *NearQuota) Look(ctx context.Context) {
	if !n.isDue() {
		return
	}
	// Another member may just have compacted for the same reason.
	if err := n.Settle(ctx); err != nil || !n.isDue() {
		return
	}
	compacted := max(n.Compacted(), 0)
	half := compacted + (n.Revision()-compacted)/2
	if half > compacted && (!n.compact(ctx, half) || n.Settle(ctx) != nil) {
		return
	}
	// If live keys take the space, a further compaction would only cost the watchers their history. The steps
	// are small enough for a dozen halvings before the growth limit refuses a client for its old versions.
	left := n.InUse()
	n.next, n.halvedAt = left+max((n.Quota-left)/8, n.Quota/200), n.Clock.Now()
}

func (n *NearQuota) isDue() bool {
	if count := n.ByClients(); count != n.byClients {
		n.byClients, n.clientAt = count, n.Clock.Now()
	}
	used := n.InUse()
	switch {
	case used < n.Quota/4*3:
		n.next = 0
		return false
	case !n.clientAt.IsZero() && n.Clock.Since(n.clientAt) < clientPatience:
		return false
	case used >= n.Quota/10*9 && n.Clock.Since(n.halvedAt) >= time.Minute:
		return true // refused writes add nothing, so the use would never reach next
	}
	return used >= n.next
}
