package faults

import (
	"context"
	"slices"
	"time"

	"muster/kvserver/test/chaos/cluster"
)

// changeTimeout bounds what an operator does to the members: it is tried again
// while the cluster refuses.
const changeTimeout = 30 * time.Second

// Members are changes of the member list, by operators and by accident.
func Members() []Kind {
	return []Kind{
		{Name: "replace member", Weight: 2, Longest: 500 * time.Millisecond, run: replace, Alone: true},
		{Name: "wiped member", Weight: 2, Shortest: 300 * time.Millisecond, Longest: time.Second, run: wiped, Alone: true},
		{Name: "disk set back", Weight: 2, Shortest: 100 * time.Millisecond, Longest: 1500 * time.Millisecond, run: setBack, Alone: true},
		{Name: "grow and shrink", Weight: 1, Longest: 500 * time.Millisecond, run: growAndShrink, Alone: true},
		{Name: "defragment", Weight: 1, run: defragment},
		{Name: "move leader", Weight: 1, run: moveLeader},
		{Name: "rolling restart", Weight: 1, Longest: 100 * time.Millisecond, run: rollingRestart, Alone: true},
	}
}

// replace loses the disk of a member and gives it a new place in the cluster.
func replace(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, changeTimeout)
	defer cancel()
	m := s.take(f.Choice&1 == 0, f.Choice>>1)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Kill()
	s.Happened(m.Name, "killed")
	s.Happened(m.Name, "replaced")
	wait(ctx, f.Length)
	return s.Cluster.Replace(ctx, m)
}

// wiped starts a member with an empty disk as if nothing had happened, at a
// moment when only a member that has missed writes could tell it that it is not
// new. Together the two would be a quorum that has forgotten them.
func wiped(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, changeTimeout)
	defer cancel()
	leader, others := s.leaderAndOthers(f.Choice)
	if len(others) != 2 {
		return replace(ctx, s, f)
	}
	behind, victim := others[f.Choice&1], others[1-f.Choice&1]
	behind.Kill()
	s.Happened(behind.Name, "killed")
	wait(ctx, f.Length)
	victim.Kill()
	s.Happened(victim.Name, "killed")
	leader.Kill()
	s.Happened(leader.Name, "killed")
	if err := victim.Wipe(); err != nil {
		return err
	}
	behind.Start()
	if err := behind.Listening(ctx); err != nil {
		return err
	}
	s.Happened(victim.Name, "started without its data")
	victim.Start()
	wait(ctx, 2*time.Second)
	leader.Start()
	victim.Kill()
	return s.Cluster.Replace(ctx, victim)
}

// setBack starts a member with an earlier copy of its disk. The member has forgotten votes and
// entries that it acknowledged. Raft survives that only if no election or commit depends on them
// any more, so the member stays down until all others have a leader and every committed entry.
func setBack(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, 2*changeTimeout)
	defer cancel()
	m := s.take(f.Choice&1 == 0, f.Choice>>2)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Kill()
	s.Happened(m.Name, "killed")
	err := m.CopyDisk()
	m.Start()
	if err != nil {
		return err
	}
	if _, err := s.Cluster.Healthy(ctx); err != nil {
		return err
	}
	if leader, _ := s.Cluster.Leader(); f.Choice&2 == 0 && leader != nil && leader != m {
		_ = s.Cluster.MoveLeader(ctx, leader, m) // then it also forgets a term in which it led
	}
	wait(ctx, f.Length)
	m.Kill()
	s.Happened(m.Name, "killed")
	defer m.Start()
	if _, err := s.Cluster.HealthyWithout(ctx, m); err != nil {
		return err
	}
	s.Happened(m.Name, "started with an earlier copy of its disk")
	return m.SetDiskBack()
}

func defragment(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, changeTimeout)
	defer cancel()
	m := s.take(f.Choice&1 == 0, f.Choice>>1)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	s.Happened(m.Name, "defragmented")
	return s.Cluster.Defragment(ctx, m)
}

func growAndShrink(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, changeTimeout)
	defer cancel()
	added, err := s.Cluster.Grow(ctx)
	if err != nil {
		return err
	}
	s.Happened(added.Name, "added")
	if _, err := s.Cluster.Healthy(ctx); err != nil {
		return err
	}
	wait(ctx, f.Length)
	leader, others := s.leaderAndOthers(f.Choice)
	leaves := append(others, leader)[f.Choice%uint64(len(others)+1)]
	s.Happened(leaves.Name, "removed")
	return s.Cluster.Shrink(ctx, leaves)
}

func moveLeader(ctx context.Context, s *Scene, f Fault) error {
	leader, others := s.leaderAndOthers(f.Choice)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s.Happened(leader.Name, "transferred the leadership")
	_ = s.Cluster.MoveLeader(ctx, leader, others[f.Choice%uint64(len(others))]) // it may be refused while others fail
	return nil
}

// rollingRestart restarts every member, the leader last, with any of the
// programs.
func rollingRestart(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, 2*changeTimeout)
	defer cancel()
	leader, others := s.leaderAndOthers(f.Choice)
	for _, m := range slices.Concat(others, []*cluster.Member{leader}) {
		s.Live.Stop(ctx, m)
		s.Happened(m.Name, "restarted")
		m.Use(s.Binaries[f.Choice>>8%uint64(len(s.Binaries))])
		wait(ctx, f.Length)
		m.Start()
		if _, err := s.Cluster.Healthy(ctx); err != nil {
			return err
		}
	}
	return nil
}
