package archive_test

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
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

func TestCompactionDoesNotVoidAVerification(t *testing.T) {
	t.Parallel()
	s3 := newFaultyStore(t, clockwork.NewRealClock())
	s3.fault.Store(refusesSnapshot)
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: s3.place, Every: 20 * time.Millisecond, Keep: time.Hour}
	}, t.TempDir())
	defer servers[0].Close() //nolint:errcheck // the archive is examined
	var compactions atomic.Int64
	s3.onRead.Store(new(func(name string) {
		if !strings.Contains(name, "/snapshot-") {
			return
		}
		put, err := client.Put(t.Context(), "k", "v")
		if err == nil {
			_, err = client.Compact(t.Context(), put.Header.Revision)
		}
		if err == nil {
			compactions.Add(1)
		}
	}))
	s3.fault.Store(healthy)
	wait.Eventually(t, "a verification", func() bool {
		_, err := client.Put(t.Context(), "k", "v")
		return err == nil && len(s3.find("/verified-")) > 0
	})
	if compactions.Load() == 0 {
		t.Error("no compaction has met the restore")
	}
}
