package replica

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/test/support/testlog"
)

// A write that was in progress when the process was paused is old afterwards, but ends at once.
func TestPauseIsNoDiskFault(t *testing.T) {
	for _, c := range []struct {
		name  string
		ticks int // for which the old write continues
		fault bool
	}{{"the write ends", 1, false}, {"the write hangs", 2, true}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := &testlog.SlowDisk{Files: raftlog.OSFiles()}
				log, err := raftlog.Open(t.TempDir(), slow, hclog.NewNullLogger(), func(err error) { t.Error(err) })
				if err != nil {
					t.Fatal(err)
				}
				defer log.Close()
				var logged strings.Builder
				ctx, stop := context.WithCancel(t.Context())
				u := &upkeep{&engine{local: &local{
					config: Config{ElectionTimeout: time.Second, WriteTimeout: time.Minute},
					logger: slog.New(slog.NewTextHandler(&logged, nil)),
					disk:   disk.NewWatch(vfs.NewMem(), func(error) {}),
					log:    log, failed: make(chan error, 1), stop: stop,
				}}}
				slow.Hold()
				go func() { _ = log.StoreLogs(testlog.Commands(1, 1, 1)) }()
				<-time.After(time.Hour)
				go u.watchDisk(ctx)
				<-time.After(time.Duration(c.ticks)*u.interval() + u.interval()/2)
				slow.Release(nil)
				<-time.After(time.Minute)
				stop()
				synctest.Wait()
				if ended, reported := len(u.failed) > 0, logged.Len() > 0; ended != c.fault || reported != c.fault {
					t.Errorf("the member ended: %t, and logged %q; want a fault: %t", ended, logged.String(), c.fault)
				}
			})
		})
	}
}
