package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/proxy"
)

// Lasting are faults that leave a connected majority, and are repaired only when its members serve.
func Lasting() []Kind {
	return []Kind{
		{Name: "leader change", Weight: 3, Takes: time.Second, run: lasting(liveness.ShortTTL, changeLeader), Alone: true},
		{Name: "blocked port", Weight: 2, Takes: 2 * time.Second, run: lasting(liveness.LongTTL, blockPort), Alone: true},
		{Name: "dropped bytes", Weight: 1, Takes: time.Second, Shortest: 200 * time.Millisecond, Longest: time.Second, run: lasting(liveness.LongTTL, dropBytes), Alone: true},
		{Name: "during snapshot", Weight: 2, Takes: 4 * time.Second, run: lasting(liveness.LongTTL, duringSnapshot), Alone: true},
		{Name: "during election", Weight: 1, Takes: 2 * time.Second, run: lasting(liveness.LongTTL, duringElection), Alone: true},
		{Name: "during membership", Weight: 1, Takes: 3 * time.Second, run: lasting(liveness.LongTTL, duringMembershipChange), Alone: true},
	}
}

// trial is a lasting fault. It begins with a healthy cluster and a session on every member.
type trial struct {
	*Scene
	Fault
	leader    *cluster.Member
	followers []*cluster.Member
	// majority must serve, and sessions must survive.
	majority []*cluster.Member
	sessions map[*cluster.Member]*liveness.Session
	events   []string
}

func lasting(ttl time.Duration, run func(context.Context, *trial) error) func(context.Context, *Scene, Fault) error {
	return func(ctx context.Context, s *Scene, f Fault) (err error) {
		ctx, cancel := s.Live.Clock.WithTimeout(ctx, 4*changeTimeout)
		defer cancel()
		t := &trial{Scene: s, Fault: f, majority: s.Cluster.Members(), sessions: map[*cluster.Member]*liveness.Session{}}
		s.Live.Serve(ctx, t.majority, "the end of the previous fault")
		for _, m := range t.majority {
			if t.sessions[m], err = s.Live.Hold(ctx, m, ttl); err != nil {
				return err
			}
			defer t.sessions[m].Revoke(ctx)
		}
		t.leader, t.followers = s.leaderAndOthers(f.Choice)
		return run(ctx, t)
	}
}

// choose returns a number below n that follows from the plan.
func (t *trial) choose(n int) int {
	chosen := t.Choice % uint64(n)
	t.Choice /= uint64(n)
	return int(chosen)
}

func (t *trial) follower() *cluster.Member { return t.followers[t.choose(len(t.followers))] }

func (t *trial) note(m *cluster.Member, what string) {
	t.Happened(m.Name, what)
	t.events = append(t.events, m.Name+" "+what)
}

// exclude takes a member out of the majority.
func (t *trial) exclude(m *cluster.Member) {
	t.majority = slices.DeleteFunc(t.majority, func(each *cluster.Member) bool { return each == m })
	delete(t.sessions, m)
}

// restart brings a member that has ended back into the majority.
func (t *trial) restart(m *cluster.Member) {
	m.Start()
	t.majority = append(t.majority, m)
}

func (t *trial) check(ctx context.Context) {
	situation := fmt.Sprintf("%q (%s)", t.Kind, strings.Join(t.events, ", "))
	var checks sync.WaitGroup
	checks.Go(func() { t.Live.Serve(ctx, t.majority, situation) })
	for _, session := range t.sessions {
		checks.Go(func() { session.Survives(ctx, situation) })
	}
	checks.Wait()
}

// harm is a way to lose a member.
type harm int

const (
	frozen harm = iota
	killed
	terminated
	isolated
	harms = iota
)

func (t *trial) anyHarm() harm { return harm(t.choose(harms)) }

func (t *trial) lose(ctx context.Context, m *cluster.Member, how harm) (repair func()) {
	t.exclude(m)
	switch how {
	case frozen:
		t.note(m, "stopped")
		m.Pause()
		return func() { m.Resume(); t.Happened(m.Name, "resumed") }
	case killed:
		t.note(m, "killed")
		m.Kill()
	case terminated:
		t.note(m, "terminated")
		t.Live.Stop(ctx, m)
	case isolated:
		t.note(m, "isolated")
		return t.set(proxy.Quality{Cut: true}, func(line proxy.Line) bool { return line.From == m.Name || line.To == m.Name })
	}
	return m.Start
}

func (t *trial) set(quality proxy.Quality, chosen func(proxy.Line) bool) (repair func()) {
	for _, line := range t.everyLine() {
		if chosen(line) {
			t.Cluster.Network.Set(line, quality)
		}
	}
	return t.Cluster.Network.Heal
}

func changeLeader(ctx context.Context, t *trial) error {
	if t.choose(harms+1) == 0 {
		t.note(t.leader, "transferred the leadership")
		_ = t.Cluster.MoveLeader(ctx, t.leader, t.follower()) // an election may have come first
	} else {
		defer t.lose(ctx, t.leader, t.anyHarm())()
	}
	t.check(ctx)
	return nil
}

// blockPort is a firewall that blocks the connections to a member, or those from it.
func blockPort(ctx context.Context, t *trial) error {
	m, inbound := t.leader, t.choose(3) > 0
	if t.choose(4) == 0 {
		m = t.follower()
	}
	t.exclude(m)
	t.note(m, map[bool]string{true: "cannot be dialled", false: "cannot dial"}[inbound])
	rule := []proxy.Rule{proxy.Reject, proxy.Drop}[t.choose(2)]
	defer t.set(proxy.Quality{Firewall: rule}, func(line proxy.Line) bool {
		return inbound && line.To == m.Name || !inbound && line.From == m.Name
	})()
	t.check(ctx)
	return nil
}

// dropBytes damages the connections of the leader, which stay open.
func dropBytes(ctx context.Context, t *trial) error {
	t.note(t.leader, "loses bytes")
	repair := t.set(proxy.Quality{Vanish: []float64{0.1, 0.5, 1}[t.choose(3)]}, func(line proxy.Line) bool {
		return line.From == t.leader.Name || line.To == t.leader.Name
	})
	wait(ctx, t.Length)
	repair()
	t.check(ctx)
	return nil
}
