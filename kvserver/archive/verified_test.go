package archive_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"

	"muster/kvserver"
	"muster/kvserver/report"
	"muster/kvserver/test/support/wait"
)

func TestLastVerificationOutlastsItsMember(t *testing.T) {
	t.Parallel()
	s3 := newFaultyStore(t, clockwork.NewRealClock())
	servers, _ := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: s3.place, Every: 50 * time.Millisecond, Keep: time.Hour}
	}, t.TempDir(), t.TempDir(), t.TempDir())
	wait.Eventually(t, "a verification", func() bool { return len(s3.find("/verified-")) > 0 })
	slices.SortFunc(servers, func(a, b *kvserver.Server) int { return cmp.Compare(a.Replica().Member(), b.Replica().Member()) })
	check(t, servers[0].Close())
	wait.Eventually(t, "the leader to report it", func() bool { return metric(t, leader(t, servers[1:]), report.BackupVerified) > 0 })
}
