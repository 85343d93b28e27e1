package compaction

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"
)

// sizedStore has the size of each version, and some bytes of live keys that no compaction frees.
type sizedStore struct {
	versions                   []int64
	live, compacted, byClients int64
	compactions                int
}

func (s *sizedStore) inUse() int64 {
	sum := s.live
	for _, size := range s.versions[s.compacted:] {
		sum += size
	}
	return sum
}

func TestNearQuota(t *testing.T) {
	const quota = 1_000_000
	for name, c := range map[string]struct {
		live, tiny    int64 // the number of tiny versions before the large ones
		writes        int   // of 1,000 bytes, one each second
		client        bool
		compactions   [2]int // at least, and at most
		highest, kept int64  // the highest use; the fewest revisions that are left at the end
	}{
		"far from the quota":       {writes: 700, highest: 700_000, kept: 700},
		"one key is rewritten":     {writes: 3000, compactions: [2]int{6, 7}, highest: 750_000, kept: 375},
		"live keys take the space": {live: 800_000, writes: 1000, compactions: [2]int{30, 60}, highest: 860_000, kept: 15},
		"the older half is tiny":   {tiny: 20_000, writes: 1500, compactions: [2]int{5, 10}, highest: 900_000, kept: 375},
		"a client compacts":        {client: true, writes: 890, highest: 890_000, kept: 890},
		"it has stopped":           {client: true, writes: 1000, compactions: [2]int{1, 1}, highest: 905_000, kept: 500},
	} {
		s, clock := &sizedStore{live: c.live, versions: make([]int64, c.tiny)}, clockwork.NewFakeClock()
		n := &NearQuota{
			Quota: quota, InUse: s.inUse, Compacted: func() int64 { return s.compacted }, ByClients: func() int64 { return s.byClients },
		}
		n.Settle, n.Clock, n.Logger = func(context.Context) error { return nil }, clock, slog.New(slog.DiscardHandler)
		n.Revision = func() int64 { return int64(len(s.versions)) }
		n.Compact = func(_ context.Context, rev int64) error {
			s.compacted, s.compactions = rev, s.compactions+1
			return nil
		}
		if c.client {
			s.byClients++
		}
		var highest int64
		for range c.writes {
			s.versions = append(s.versions, 1000)
			highest = max(highest, s.inUse())
			n.Look(t.Context())
			clock.Advance(time.Second)
		}
		kept := n.Revision() - s.compacted
		if s.compactions < c.compactions[0] || s.compactions > c.compactions[1] || highest > c.highest || kept < c.kept {
			t.Errorf("%s: %d compactions, at most %d bytes in use, %d revisions left", name, s.compactions, highest, kept)
		}
	}
}
