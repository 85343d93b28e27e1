package replica

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/wait"
)

// fillingDisk says that it is almost full, when it is told to.
type fillingDisk struct {
	vfs.FS
	full, tight atomic.Bool
}

func (d *fillingDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := uint64(1 << 30)
	if d.tight.Load() {
		free = 300 << 20 // just enough for the reserve
	}
	if d.full.Load() {
		free = 1 << 20
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: free}, nil
}

// One member that runs out of space costs the cluster nothing. When too many do,
// puts are refused while there is still space to delete.
func TestAlarmBeforeTheDisksAreFull(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	var disks []*fillingDisk
	for _, m := range c.members {
		disks = append(disks, &fillingDisk{FS: vfs.Default})
		m.config.disk = disks[len(disks)-1]
	}
	c.found()
	disks[0].full.Store(true)
	wait.Eventually(t, "m0 notices that its disk is almost full", c.members[0].space.short.Load)
	if !c.members[0].space.othersHaveRoom(t.Context()) {
		t.Error("two members with room are not enough")
	}
	c.put(0, "before", "v")
	if alarms := c.members[0].machine.Alarms(); len(alarms) > 0 {
		t.Errorf("one full disk has raised %v", alarms)
	}

	disks[1].full.Store(true)
	wait.Eventually(t, "the alarm is raised", func() bool { return len(c.members[0].machine.Alarms()) > 0 })
	propose := func(request *pb.InternalRaftRequest) error {
		outcome, err := c.members[0].Propose(t.Context(), request)
		return errors.Join(err, outcome.Err)
	}
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("after"), Value: []byte("w")}}
	if err := propose(put); !errors.Is(err, machine.ErrNoSpace) {
		t.Errorf("a put returns %v", err)
	}
	if err := propose(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("before")}}); err != nil {
		t.Errorf("a delete returns %v", err)
	}

	disks[1].full.Store(false)
	wait.Eventually(t, "m1 notices that there is space again", func() bool { return !c.members[1].space.short.Load() })
	wait.Eventually(t, "puts are accepted again", func() bool {
		for _, alarm := range c.members[0].machine.Alarms() {
			disarm := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: alarm.GetAlarm(), MemberID: alarm.GetMemberID()}
			if err := propose(&pb.InternalRaftRequest{Alarm: disarm}); err != nil {
				t.Fatal(err)
			}
		}
		return propose(put) == nil
	})
}

// The alarm for full disks ends when a quorum has room with a margin, also if the member that has
// raised it is gone.
func TestAlarmOfFullDisksEnds(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	disks := []*fillingDisk{{FS: vfs.Default}, {FS: vfs.Default}, {FS: vfs.Default}}
	for i, m := range c.members {
		m.config.disk = disks[i]
	}
	c.startAll()
	for i, m := range c.members {
		c.awaitReady(i)
		disks[i].full.Store(true)
		wait.Eventually(t, "the member notices its full disk", m.space.short.Load)
	}
	first := c.members[0]
	wait.Eventually(t, "the alarm is raised", func() bool { return len(first.space.alarmed()) > 0 })
	wait.NoError(t, "raise the alarm of a removed member", func() error {
		_, err := first.Propose(t.Context(), noSpaceRequest(pb.AlarmRequest_ACTIVATE, 7))
		return err
	})
	disks[0].full.Store(false)
	wait.Eventually(t, "m0 has room", func() bool { return !first.space.short.Load() })
	disks[1].tight.Store(true)
	disks[1].full.Store(false)
	if !c.members[1].space.look() {
		t.Error("a disk without a margin has room")
	}
	if needless := first.space.needlessAlarms(t.Context(), math.MaxInt64); len(needless) > 0 {
		t.Errorf("one disk with room ends the alarms of %v", needless)
	}
	disks[1].tight.Store(false)
	for _, m := range c.members {
		ctx, cancel := context.WithCancel(t.Context())
		done := wait.Background(func() { m.DisarmNoSpace(ctx, math.MaxInt64) })
		defer func() { cancel(); <-done }()
	}
	wait.Eventually(t, "the alarms end", func() bool { return len(first.space.alarmed()) == 0 })
}
