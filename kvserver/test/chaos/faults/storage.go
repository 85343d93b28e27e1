package faults

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/proxy"
)

// luck decides how many unsynced writes of a file reach the disk before the
// power fails: none of any file, or some of each.
func luck(choice uint64) func(int) int {
	if choice&1 == 0 {
		return func(int) int { return 0 }
	}
	random := rand.New(rand.NewPCG(choice, 0))
	return func(writes int) int { return random.IntN(writes + 1) }
}

func losePower(ctx context.Context, s *Scene, f Fault) error {
	m := s.take(f.Choice&2 == 0, f.Choice>>2)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Disk.CutPower()
	m.Kill()
	s.Happened(m.Name, "killed")
	s.Happened(m.Name, "lost power")
	err := m.Disk.LosePower(luck(f.Choice))
	wait(ctx, f.Length)
	m.Start()
	return err
}

// busyDisk is a disk that syncs slowly: most writes of the last moments are not synced when
// the power fails.
var busyDisk = disk.Trouble{SyncDelay: 250 * time.Millisecond}

func losePowerOfAll(ctx context.Context, s *Scene, f Fault) error {
	if f.Choice>>8&3 != 0 {
		s.all(func(m *cluster.Member) { m.Disk.Trouble(busyDisk) })
		wait(ctx, 600*time.Millisecond)
		defer s.all(func(m *cluster.Member) { m.Disk.Trouble(disk.Trouble{}) })
	}
	for _, m := range s.Cluster.Members() {
		m.Disk.CutPower()
	}
	s.all(func(m *cluster.Member) {
		m.Kill()
		s.Happened(m.Name, "killed")
		s.Happened(m.Name, "lost power")
	})
	s.Happened("all", "lost power together")
	var mu sync.Mutex
	var errs []error
	s.all(func(m *cluster.Member) {
		err := m.Disk.LosePower(luck(f.Choice))
		mu.Lock()
		defer mu.Unlock()
		errs = append(errs, err)
	})
	wait(ctx, f.Length)
	s.all((*cluster.Member).Start)
	return errors.Join(errs...)
}

// loseLastSync takes the leader's last entries from it, and then lets it form a quorum with the members that never had
// them. A follower that has acknowledged one of those entries has lost a write.
func loseLastSync(ctx context.Context, s *Scene, f Fault) error {
	leader, others := s.leaderAndOthers(f.Choice)
	half := (len(others) + 1) / 2
	ahead, behind := others[:half], others[half:]
	for _, m := range behind {
		s.Cluster.Network.Set(proxy.Line{From: leader.Name, To: m.Name}, proxy.Quality{Cut: true})
	}
	s.Happened(leader.Name, "has a slow disk")
	leader.Disk.Trouble(busyDisk)
	wait(ctx, 700*time.Millisecond)
	leader.Disk.CutPower()
	for _, m := range slices.Concat([]*cluster.Member{leader}, ahead) {
		m.Kill()
		s.Happened(m.Name, "killed")
	}
	s.Happened(leader.Name, "lost power")
	leader.Disk.Trouble(disk.Trouble{})
	err := leader.Disk.LosePower(luck(f.Choice))
	for _, m := range behind {
		s.Cluster.Network.Reset(leader.Name, m.Name) // with the entries that it has held back
		s.Cluster.Network.Set(proxy.Line{From: leader.Name, To: m.Name}, proxy.Quality{})
	}
	leader.Start()
	wait(ctx, f.Length)
	for _, m := range ahead {
		m.Start()
	}
	return err
}

// trouble gives a member a bad disk for as long as the fault lasts.
func trouble(ctx context.Context, s *Scene, f Fault, what string, bad disk.Trouble) error {
	m := s.take(f.Choice&2 == 0, f.Choice>>2)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	s.Happened(m.Name, what)
	m.Disk.Trouble(bad)
	wait(ctx, f.Length)
	m.Disk.Trouble(disk.Trouble{})
	return nil
}

func slowDisk(ctx context.Context, s *Scene, f Fault) error {
	delays := []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, time.Second}
	return trouble(ctx, s, f, "has a slow disk", disk.Trouble{SyncDelay: delays[f.Choice>>4%3]})
}

func failingDisk(ctx context.Context, s *Scene, f Fault) error {
	bad := disk.Trouble{SyncError: syscall.EIO}
	if f.Choice>>4&1 == 0 {
		bad = disk.Trouble{WriteError: syscall.EIO}
	}
	return trouble(ctx, s, f, "has a failing disk", bad)
}

func fullDisk(ctx context.Context, s *Scene, f Fault) error {
	return trouble(ctx, s, f, "has a full disk", disk.Trouble{Full: true})
}
