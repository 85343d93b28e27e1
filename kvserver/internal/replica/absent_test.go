package replica

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/test/support/wait"
)

func TestWhatIsKeptForAnAbsentVoter(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for name, test := range map[string]struct {
		store, free, missed, want uint64
		removed                   bool
	}{
		"a reboot":               {store: gib, free: 3 * gib, missed: 500, want: 10},
		"over half of the store": {store: gib, free: 3 * gib, missed: 520},
		"a full disk":            {store: gib, free: gib, missed: 1},
		"a small store":          {store: 10 * mib, free: 3 * gib, missed: 1},
		"a removed member":       {store: gib, free: 3 * gib, missed: 1, removed: true},
	} {
		var a absentees
		end := logMark{10, 10 * mib}
		a.observe([]peerSpeed{{member: 2, TermResponse: &peerpb.TermResponse{Logged: 10}}}, end)
		for range test.missed {
			end = logMark{end.index + 1, end.bytes + mib}
			a.observe([]peerSpeed{{member: 2}}, end)
		}
		if test.removed {
			a.observe(nil, end)
		}
		if got := a.firstNeeded(end, logAllowance(test.store, test.free)); got != test.want {
			t.Errorf("%s: the log is kept from %d, want %d", name, got, test.want)
		}
	}
}

// roomyDisk reports enough free space for a longer log, until the test fills the disk.
type roomyDisk struct {
	vfs.FS
	filled atomic.Bool
}

func (d *roomyDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.filled.Load() {
		return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: spareDisk}, nil
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39}, nil
}

func TestLogIsKeptForAnAbsentVoter(t *testing.T) {
	t.Parallel()
	for _, until := range []string{"it returns", "the disk fills"} {
		t.Run(until, func(t *testing.T) {
			t.Parallel()
			disk := &roomyDisk{FS: vfs.Default}
			c := startCluster(t, 3, func(config *Config) {
				config.SnapshotEntries, config.TrailingEntries, config.disk = 20, minTrailing, disk
			})
			at, away := c.leader(), c.follower()
			leader := c.members[at]
			c.fill(at, 20, strings.Repeat("v", 1<<20))
			var had uint64
			write := func() {
				before := leader.snapshots.Index()
				wait.Eventually(t, "a snapshot", func() bool {
					for range 20 {
						c.put(at, "small", "v")
					}
					return leader.snapshots.Index() > before
				})
			}
			isCut := func() bool {
				first, err := leader.log.FirstIndex()
				return err == nil && first > had
			}
			// The leader must have marked the end of the large writes before the reports, and must see those before the stop.
			// The first snapshot of each pair may come from a round of the upkeep that had begun earlier.
			write()
			write()
			had = leader.committed()
			wait.Eventually(t, "the voters to report their logs", func() bool {
				peers := leader.survey.speeds().peers
				return len(peers) > 0 && !slices.ContainsFunc(peers, func(p peerSpeed) bool { return p.GetLogged() < had })
			})
			write()
			write()
			c.stop(away)
			for had = leader.committed(); leader.snapshots.Index() < had+2*minTrailing; {
				write()
			}
			if isCut() {
				t.Fatal("the log is not kept")
			}
			if until == "the disk fills" {
				wait.Eventually(t, "the last snapshot that is due", func() bool { return leader.committed() < leader.snapshots.Index()+20 })
				disk.filled.Store(true)
				wait.Eventually(t, "the log to be cut without a write", isCut)
				return
			}
			c.start(away)
			c.awaitReady(away)
			if first, err := c.members[away].log.FirstIndex(); err != nil || c.members[away].machine.History().UnconfirmedCopy() != 0 {
				t.Errorf("the member has got a copy of the store, and its log begins at %d: %v", first, err)
			}
			wait.Eventually(t, "the log to be cut", func() bool { write(); return isCut() })
		})
	}
}
