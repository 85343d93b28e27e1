package clusters

import (
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision/snapshot"
)

func TestClusterStaysOutOfAnotherBackup(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		owner, l := newStackedLab(t, 1), newStackedLab(t, 1) // so their tokens are the same
		backup := owner.refusingBucket(s3mem.New(), new(atomic.Bool))
		owner.load(stacked + server + backup)
		owner.mustApply()
		owner.mustBeDone()
		load := func(extra string) {
			l.load(stacked + server + extra)
			l.cluster.Name = "other"
		}
		refusal := []string{"has the backup of cluster test", "a backup.to of its own"}

		load(backup)
		before := l.snapshot()
		l.opts.NewCluster = true
		_ = l.mustFail(refusal...)
		l.mustBeUntouched(before)

		load("")
		l.mustApply()
		l.opts.NewCluster = false
		saved := l.mustBackup(snapshot.Place{Dir: l.dir})
		load(backup)
		_ = l.mustFail(refusal...)
		l.mustRefuseRestore(saved.Path, refusal...)
		if spans := owner.spans(); len(spans) != 1 || spans[0].ClusterName != "test" {
			t.Errorf("the location has %+v", spans)
		}
	})
}
