package growthlimit

import (
	"cmp"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// markBytes is by how much the mark of a deletion enlarges an object at most.
	markBytes = 256
	// maxKeyBytes bounds the updates of one key of a limited prefix in a minute.
	maxKeyBytes = 256 << 10
	// calmMinutes span several compactions of kube-apiserver.
	calmMinutes = 30
)

// Cause is how a prefix grows.
type Cause string

// The causes are labels of a metric, and are saved: do not change them.
const (
	NewKeys  Cause = "new keys" // also values that become larger
	Rewrites Cause = "rewritten keys"
)

// Limit is a prefix whose growth is refused. It is also the error of a refused write.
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

func (a *account) name() string {
	return cmp.Or(strings.ToValidUTF8(string(a.Prefix), "?"), "(other keys)")
}

// limit is the state of a limited account. Its exported fields are saved.
type limit struct {
	Cause Cause `json:"cause"`
	// The limit ends with the compaction of revision Until. That is 0 until half of Start is deleted.
	Until int64 `json:"until,omitempty"`
	// The limit also ends when the store has stayed below Level: others have made room, or this
	// member was away during the cleanup.
	Level int64 `json:"level"`
	// Subdirectories that are not the cause may raise account.Grown from Start by Reserve; see spares.
	Start   int64 `json:"start,omitempty"`
	Share   int64 `json:"share,omitempty"` // of one subdirectory; 0 if old versions are the cause
	Reserve int64 `json:"reserve,omitempty"`
	// Enlarged is the growth by updates under the limit.
	Enlarged int64 `json:"enlarged,omitempty"`

	minutesBelow int
	accepted     map[string]int64 // see ration
}

// begin limits an account until its old versions are compacted.
func (g *Guard) begin(a *account, cause Cause) {
	if a.Limit == nil {
		g.limited.Add(1)
	}
	if cause == NewKeys {
		g.acquitAncestors(a)
	}
	g.excuse(a)
	a.Limit = &limit{Cause: cause, Until: g.revision, Level: g.inUse - g.Excused() - g.quota/20, Start: a.Grown, Reserve: g.room() / 4}
	g.logger.Warn("the quota is almost full; refusing the growth of one prefix", "resource", a.name(), "cause", cause, "hint", "run muster top")
}

// ofLiveGrowth makes the limit last until half of the growth is deleted.
func (l *limit) ofLiveGrowth(a *account) {
	growing := int64(1)
	for _, child := range a.Children {
		if child.Grown > 0 {
			growing++
		}
	}
	l.Until, l.Share = 0, 1+a.Grown/growing/2
}

func (g *Guard) reviewLimit(a *account, purged int64, newMinute bool) {
	l := a.Limit
	if newMinute {
		l.accepted = nil
		l.minutesBelow++
	}
	if g.inUse >= l.Level {
		l.minutesBelow = 0
	}
	if g.relaxed() || l.minutesBelow > calmMinutes || l.Until != 0 && l.Until <= purged && g.inUse < g.quota {
		a.Limit, a.Blamed = nil, false
		g.limited.Add(-1)
		g.logger.Info("the prefix may grow again", "resource", a.name())
	}
}

// spares reports whether a key of the limited account a may add bytes, because its subdirectory
// does not grow like the others. own is the narrowest account of the key.
func (g *Guard) spares(a, own *account, key []byte, bytes int64) bool {
	l, end := a.Limit, nextDirectory(key, len(a.Prefix))
	if end == len(a.Prefix) {
		return false
	}
	directory := cmp.Or(own.below(a), &account{})
	switch used := a.Grown + bytes - l.Start; {
	case l.Share == 0:
		return used <= l.Reserve && g.ration(l, key[:end], bytes)
	case bytes <= directory.Freed:
		return true
	case directory.Removed > directory.Grown/4:
		return used <= l.Reserve
	default: // a flood of new directories looks the same, so it must not get all of the reserve
		return directory.Grown+bytes <= l.Share && used <= l.Reserve/2
	}
}

// ration takes bytes from what a key or a directory may write in this minute, if anything is left.
func (g *Guard) ration(l *limit, name []byte, bytes int64) bool {
	if l.accepted[string(name)] >= min(g.quota/1000, maxKeyBytes) {
		return false
	}
	if l.accepted == nil {
		l.accepted = map[string]int64{}
	}
	l.accepted[string(name)] += int64(len(name)) + bytes
	return true
}

// Covers reports whether a put of key needs Admit.
func (g *Guard) Covers(key []byte) bool {
	if g.limited.Load() == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.find(key, false).limited() != nil
}

// Admit returns a Limit if a put is refused. current is nil for a new key.
func (g *Guard) Admit(key, value []byte, current *mvccpb.KeyValue) error {
	added := int64(len(value) - len(current.GetValue()))
	deleting := added < 0 || current != nil && added <= markBytes && isTerminating(value) && !isTerminating(current.GetValue())
	g.mu.Lock()
	defer g.mu.Unlock()
	own := g.find(key, false)
	a := own.limited()
	if a == nil {
		return nil
	}
	l := a.Limit
	var admitted bool
	switch {
	case deleting:
		admitted = g.Excused() < 2*g.quota // the disk has to hold it
	case current == nil && l.Cause == Rewrites:
		admitted = true
	case g.Excused() >= g.quota:
	case current == nil:
		admitted = g.spares(a, own, key, max(added, 1))
	case l.Cause == Rewrites, added == 0, added <= markBytes && l.Enlarged <= g.quota/100, g.spares(a, own, key, added):
		admitted = g.ration(l, key, int64(len(value)))
	}
	if !admitted {
		return Limit{a.name(), l.Cause}
	}
	return nil
}
