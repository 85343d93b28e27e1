package compaction

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"
)

const testQuota = 1_000_000

// sizedStore has the size of the version that each revision replaces, and some bytes of live keys that no compaction frees.
type sizedStore struct {
	versions                   []int64
	live, compacted, byClients int64
	noSpace                    bool
	compactions, read          int
	leader                     int
	clock                      *clockwork.FakeClock
}

func (s *sizedStore) inUse() int64 {
	sum := s.live
	for _, size := range s.versions[s.compacted:] {
		sum += size
	}
	return sum
}

// start starts the member with that number.
func (s *sizedStore) start(member int) *NearQuota {
	n := &NearQuota{
		Quota: testQuota, InUse: s.inUse, Compacted: func() int64 { return s.compacted }, NoSpace: func() bool { return s.noSpace },
		Settle: func(context.Context) error { return nil },
	}
	before := s.byClients
	n.ByClients = func() int64 { return s.byClients - before }
	n.Clock, n.Logger, n.Leading = s.clock, slog.New(slog.DiscardHandler), func() bool { return s.leader == member }
	n.Compact = func(_ context.Context, rev int64) error {
		s.compacted, s.compactions = rev, s.compactions+1
		return nil
	}
	n.OldVersions = func(_ context.Context, after int64, fn func(rev, bytes int64)) (int64, error) {
		for i := max(after, s.compacted); i < int64(len(s.versions)); i++ {
			s.read++
			fn(i+1, s.versions[i])
		}
		return int64(len(s.versions)), nil
	}
	n.Begin(false)
	return n
}

func TestNearQuota(t *testing.T) {
	for name, c := range map[string]struct {
		live, tiny    int64 // the number of versions of one byte before the large ones
		writes        int   // of 1,000 bytes, one each second
		client        bool
		compactions   [2]int // at least, and at most
		highest, kept int64  // the highest use; the fewest revisions that are left at the end
	}{
		"far from the quota":        {writes: 700, highest: 700_000, kept: 700},
		"one key is rewritten":      {writes: 3000, compactions: [2]int{6, 7}, highest: 750_000, kept: 375},
		"live keys take the space":  {live: 800_000, writes: 1000, compactions: [2]int{25, 30}, highest: 870_000, kept: 33},
		"the older half is tiny":    {tiny: 5000, writes: 1500, compactions: [2]int{2, 3}, highest: 751_000, kept: 375},
		"little would be freed":     {live: 760_000, tiny: 3000, writes: 10, highest: 773_000, kept: 3010},
		"little, at the very quota": {live: 994_000, tiny: 3000, writes: 1, highest: 998_000, kept: 3001},
		"a client compacts":         {client: true, writes: 890, highest: 890_000, kept: 890},
		"it has stopped":            {client: true, writes: 1000, compactions: [2]int{1, 1}, highest: 905_000, kept: 500},
	} {
		s := &sizedStore{live: c.live, versions: slices.Repeat([]int64{1}, int(c.tiny)), clock: clockwork.NewFakeClock()}
		members := []*NearQuota{s.start(0), s.start(1), s.start(2)}
		if c.client {
			s.byClients++
		}
		var highest int64
		for i := range c.writes {
			s.versions, s.leader = append(s.versions, 1000), i/50%len(members)
			highest = max(highest, s.inUse())
			for _, n := range members {
				n.Look(t.Context())
			}
			s.clock.Advance(time.Second)
		}
		kept := int64(len(s.versions)) - s.compacted
		if s.compactions < c.compactions[0] || s.compactions > c.compactions[1] || highest > c.highest || kept < c.kept {
			t.Errorf("%s: %d compactions, at most %d bytes in use, %d revisions left", name, s.compactions, highest, kept)
		}
		if s.read > len(members)*len(s.versions) {
			t.Errorf("%s: the members have read %d changes of %d", name, s.read, len(s.versions))
		}
	}
}

// A member starts and looks for some minutes, while nothing is written.
func TestNearQuotaAfterAStart(t *testing.T) {
	for name, c := range map[string]struct {
		store   sizedStore
		old     int // versions of 1,000 bytes
		minutes int
		use     int64
	}{
		"the leader halves":                  {sizedStore{live: 600_000}, 200, 1, 700_000},
		"a follower does not":                {sizedStore{live: 600_000, leader: 1}, 200, 20, 800_000},
		"no halving is repeated":             {sizedStore{live: 720_000, compacted: 100}, 200, 20, 770_000},
		"a client may have compacted":        {sizedStore{live: 600_000, compacted: 1}, 201, 14, 800_000},
		"it does not return":                 {sizedStore{live: 600_000, compacted: 1}, 201, 16, 700_000},
		"it is not awaited near the end":     {sizedStore{live: 600_000, compacted: 1}, 321, 1, 760_000},
		"enough is freed to end the NOSPACE": {sizedStore{live: 880_000, noSpace: true}, 128, 1, 888_000},
	} {
		s := &c.store
		s.versions, s.clock = slices.Repeat([]int64{1000}, c.old), clockwork.NewFakeClock()
		n := s.start(0)
		for range c.minutes * int(time.Minute/LookInterval) {
			n.Look(t.Context())
			s.clock.Advance(LookInterval)
		}
		if s.inUse() != c.use {
			t.Errorf("%s: %d bytes are in use after %d compactions, want %d", name, s.inUse(), s.compactions, c.use)
		}
	}
}
