package faults

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"muster/kvserver/test/chaos/cluster"
)

// BackAndForth is the kind with which a new cluster of mixed releases begins.
const BackAndForth = "back and forth"

// Releases are upgrades and downgrades of single members; they need several Binaries.
func Releases() []Kind {
	return []Kind{
		{Name: "change release", Weight: 12, Longest: 600 * time.Millisecond, run: changeRelease},
		{Name: BackAndForth, Weight: 2, Takes: 3 * time.Second, run: backAndForth, Alone: true},
	}
}

func (s *Scene) startWith(m *cluster.Member, binary string) {
	m.Use(binary)
	m.Start()
	release := "this release"
	if binary != s.Binaries[0] {
		release = filepath.Base(filepath.Dir(binary))
	}
	s.Happened(m.Name, "started with "+release)
}

func changeRelease(ctx context.Context, s *Scene, f Fault) error {
	m := s.take(f.Choice&1 == 0, f.Choice>>1)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Kill()
	s.Happened(m.Name, "killed")
	wait(ctx, f.Length)
	s.startWith(m, s.Binaries[f.Choice>>16%uint64(len(s.Binaries))])
	return nil
}

// backAndForth lets the oldest release write the store of a follower, which then leads with this release.
func backAndForth(ctx context.Context, s *Scene, f Fault) error {
	ctx, cancel := s.Live.Clock.WithTimeout(ctx, 2*changeTimeout)
	defer cancel()
	_, others := s.leaderAndOthers(f.Choice)
	m := others[f.Choice%uint64(len(others))]
	for _, binary := range []string{s.Binaries[len(s.Binaries)-1], s.Binaries[0]} {
		m.Kill()
		s.Happened(m.Name, "killed")
		s.startWith(m, binary)
		if _, err := s.Cluster.Healthy(ctx); err != nil {
			return err
		}
		if err := s.Cluster.Defragment(ctx, m); err != nil { // which flushes the store
			return err
		}
	}
	err := cluster.Until(ctx, func(ctx context.Context) error {
		leader, _ := s.leaderAndOthers(f.Choice)
		return s.Cluster.MoveLeader(ctx, leader, m)
	})
	_, unhealthy := s.Cluster.Healthy(ctx)
	for _, other := range s.Cluster.Members() { // new connections compare the histories
		s.Cluster.Network.Reset(other.Name, m.Name)
	}
	return errors.Join(err, unhealthy)
}
