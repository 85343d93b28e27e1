package faults

import (
	"context"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/liveness"
)

// LastingStorage are the lasting faults that need members with a disk of their own.
func LastingStorage() []Kind {
	return []Kind{
		{Name: "sick disk", Weight: 2, Takes: 3 * time.Second, Shortest: 500 * time.Millisecond, Longest: 3 * time.Second, run: lasting(liveness.LongTTL, sickDisk), Alone: true},
		{Name: "all disks sick", Weight: 1, Takes: 3 * time.Second, Shortest: 500 * time.Millisecond, Longest: 3 * time.Second, run: lasting(liveness.LongTTL, allDisksSick), Alone: true},
	}
}

// hanging is longer than any fault.
const hanging = time.Hour

func sickDisk(ctx context.Context, t *trial) error {
	m := t.leader
	if t.choose(3) == 0 {
		m = t.follower()
	}
	troubles := []struct {
		what string
		disk.Trouble
	}{
		{"has slow fsyncs", disk.Trouble{SyncDelay: 300 * time.Millisecond}},
		{"has very slow syncs", disk.Trouble{SyncDelay: 1500 * time.Millisecond}},
		{"has hanging syncs", disk.Trouble{SyncDelay: hanging}},
		{"has slow reads", disk.Trouble{ReadDelay: 100 * time.Millisecond}},
		{"has hanging reads", disk.Trouble{ReadDelay: hanging}},
	}
	chosen := troubles[t.choose(len(troubles))]
	if chosen.ReadDelay > 0 { // with slow syncs the member must serve through the others
		t.exclude(m)
	}
	t.note(m, chosen.what)
	m.Disk.Trouble(chosen.Trouble)
	defer m.Disk.Trouble(disk.Trouble{})
	wait(ctx, t.Length)
	t.check(ctx)
	wait(ctx, 2*time.Second) // the load meets a member that relays
	return nil
}

// allDisksSick is shared storage that hangs for a while, or is slow while the leader is lost.
func allDisksSick(ctx context.Context, t *trial) error {
	set := func(trouble disk.Trouble) { t.all(func(m *cluster.Member) { m.Disk.Trouble(trouble) }) }
	if t.choose(2) == 0 {
		t.note(t.leader, "and all others have hanging disks")
		set(disk.Trouble{SyncDelay: hanging, ReadDelay: hanging})
		wait(ctx, t.Length)
		set(disk.Trouble{})
	} else {
		t.note(t.leader, "and all others have slow disks")
		set(disk.Trouble{SyncDelay: 250 * time.Millisecond, ReadDelay: 10 * time.Millisecond})
		defer set(disk.Trouble{})
		wait(ctx, t.Length)
		defer t.lose(ctx, t.leader, killed)()
	}
	t.check(ctx)
	return nil
}
