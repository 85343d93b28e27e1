package faults

import (
	"context"
	"sync"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/proxy"
)

// Kind is a kind of fault. It breaks something, waits, and repairs what does not
// repair itself.
type Kind struct {
	Name              string
	Weight            int // how often it is chosen
	Shortest, Longest time.Duration
	// Takes is how long it usually takes, besides its length.
	Takes time.Duration
	// Alone keeps others from happening at the same time.
	Alone bool
	run   func(context.Context, *Scene, Fault) error
}

// Scene is where faults happen.
type Scene struct {
	Cluster *cluster.Cluster
	Live    *liveness.Checker
	// Happened is called with what a fault has done to a member.
	Happened func(member, what string)
	// Binaries are the programs that members may run, the newest first.
	Binaries []string

	mu   sync.Mutex
	busy map[*cluster.Member]bool
}

// Process are the faults of processes.
func Process() []Kind {
	return []Kind{
		{Name: "kill leader", Weight: 6, Longest: 600 * time.Millisecond, run: killLeader},
		{Name: "kill member", Weight: 6, Longest: 600 * time.Millisecond, run: killMember},
		{Name: "kill all", Weight: 2, Longest: 100 * time.Millisecond, run: killAll, Alone: true},
		{Name: "stop leader", Weight: 9, Shortest: 500 * time.Millisecond, Longest: 3 * time.Second, run: pauseLeader},
		{Name: "stop member", Weight: 3, Shortest: 300 * time.Millisecond, Longest: 1500 * time.Millisecond, run: pauseMember},
	}
}

// Network are the faults of the network between members.
func Network() []Kind {
	return []Kind{
		{Name: "isolate leader", Weight: 2, Shortest: 500 * time.Millisecond, Longest: 2500 * time.Millisecond, run: isolateLeader},
		{Name: "one-way partition", Weight: 2, Shortest: 300 * time.Millisecond, Longest: 2 * time.Second, run: oneWay},
		{Name: "bridge", Weight: 1, Shortest: 300 * time.Millisecond, Longest: 2 * time.Second, run: bridge},
		{Name: "packet loss", Weight: 1, Shortest: time.Second, Longest: 2 * time.Second, run: loss},
		{Name: "delay", Weight: 1, Shortest: time.Second, Longest: 2 * time.Second, run: delay},
	}
}

// Clock are the faults of clocks; see clock.Probe.
func Clock() []Kind {
	return []Kind{
		{Name: "clock step", Weight: 1, Shortest: 500 * time.Millisecond, Longest: 2 * time.Second, run: stepClock},
	}
}

// Storage are the faults of disks; they need members with a disk of their own.
func Storage() []Kind {
	return []Kind{
		{Name: "power loss", Weight: 4, Longest: 600 * time.Millisecond, run: losePower},
		{Name: "power loss of all", Weight: 5, Longest: 100 * time.Millisecond, run: losePowerOfAll, Alone: true},
		{Name: "power loss of a syncing leader", Weight: 1, Shortest: 2 * time.Second, Longest: 3 * time.Second, run: loseLastSync, Alone: true},
		{Name: "slow disk", Weight: 1, Shortest: 500 * time.Millisecond, Longest: 2 * time.Second, run: slowDisk},
		{Name: "failing disk", Weight: 1, Shortest: 300 * time.Millisecond, Longest: time.Second, run: failingDisk},
		{Name: "full disk", Weight: 1, Shortest: 500 * time.Millisecond, Longest: 2 * time.Second, run: fullDisk},
	}
}

// Run does one fault and returns when it is over.
func (s *Scene) Run(ctx context.Context, kinds []Kind, fault Fault) error {
	for _, kind := range kinds {
		if kind.Name == fault.Kind {
			return kind.run(ctx, s, fault)
		}
	}
	return nil
}

// take returns the leader, or a member by choice, with which nothing else is
// being done, nil if there is none. It has to be given back.
func (s *Scene) take(leader bool, choice uint64) *cluster.Member {
	var chosen *cluster.Member
	if leader {
		chosen, _ = s.Cluster.Leader()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy == nil {
		s.busy = map[*cluster.Member]bool{}
	}
	members := s.Cluster.Members()
	for i := 0; chosen == nil && i < len(members); i++ {
		if m := members[(choice+uint64(i))%uint64(len(members))]; !s.busy[m] {
			chosen = m
		}
	}
	if chosen == nil || s.busy[chosen] {
		return nil
	}
	s.busy[chosen] = true
	return chosen
}

func (s *Scene) giveBack(m *cluster.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.busy, m)
}

// wait returns after d, or when ctx ends.
func wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

func killLeader(ctx context.Context, s *Scene, f Fault) error { return kill(ctx, s, f, true) }
func killMember(ctx context.Context, s *Scene, f Fault) error { return kill(ctx, s, f, false) }

func kill(ctx context.Context, s *Scene, f Fault, leader bool) error {
	m := s.take(leader, f.Choice)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Kill()
	s.Happened(m.Name, "killed")
	wait(ctx, f.Length)
	m.Start()
	return nil
}

func killAll(ctx context.Context, s *Scene, f Fault) error {
	s.all(func(m *cluster.Member) {
		m.Kill()
		s.Happened(m.Name, "killed")
	})
	wait(ctx, f.Length)
	s.all((*cluster.Member).Start)
	return nil
}

// all does something with all members at once.
func (s *Scene) all(do func(*cluster.Member)) {
	var doing sync.WaitGroup
	for _, m := range s.Cluster.Members() {
		doing.Go(func() { do(m) })
	}
	doing.Wait()
}

func pauseLeader(ctx context.Context, s *Scene, f Fault) error { return pause(ctx, s, f, true) }
func pauseMember(ctx context.Context, s *Scene, f Fault) error { return pause(ctx, s, f, false) }

func pause(ctx context.Context, s *Scene, f Fault, leader bool) error {
	m := s.take(leader, f.Choice)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	m.Pause()
	s.Happened(m.Name, "stopped")
	wait(ctx, f.Length)
	m.Resume()
	s.Happened(m.Name, "resumed")
	return nil
}

// stepClock moves a member's clock by an hour and sets it right again.
func stepClock(ctx context.Context, s *Scene, f Fault) error {
	m := s.take(f.Choice&2 == 0, f.Choice>>2)
	if m == nil {
		return nil
	}
	defer s.giveBack(m)
	offset := time.Hour
	if f.Choice&1 == 0 {
		offset = -time.Hour
	}
	s.Happened(m.Name, "has a wrong clock")
	if err := m.StepClock(offset); err != nil {
		return err
	}
	wait(ctx, f.Length)
	return m.StepClock(0)
}

// leaderAndOthers returns the leader, or a member by choice, and the rest.
func (s *Scene) leaderAndOthers(choice uint64) (leader *cluster.Member, others []*cluster.Member) {
	leader, _ = s.Cluster.Leader()
	members := s.Cluster.Members()
	if leader == nil {
		leader = members[choice%uint64(len(members))]
	}
	for _, m := range members {
		if m != leader {
			others = append(others, m)
		}
	}
	return leader, others
}

// lines changes some lines for as long as the fault lasts. Every other time the
// connections are lost with them.
func (s *Scene) lines(ctx context.Context, f Fault, quality proxy.Quality, lines []proxy.Line) {
	for _, line := range lines {
		s.Cluster.Network.Set(line, quality)
		if quality.Cut && f.Choice&1 == 1 {
			s.Cluster.Network.Reset(line.From, line.To)
		}
	}
	wait(ctx, f.Length)
	for _, line := range lines {
		s.Cluster.Network.Set(line, proxy.Quality{})
	}
}

func isolateLeader(ctx context.Context, s *Scene, f Fault) error {
	leader, others := s.leaderAndOthers(f.Choice)
	var lines []proxy.Line
	for _, m := range others {
		lines = append(lines, proxy.Line{From: leader.Name, To: m.Name}, proxy.Line{From: m.Name, To: leader.Name})
	}
	s.Happened(leader.Name, "isolated")
	s.lines(ctx, f, proxy.Quality{Cut: true}, lines)
	return nil
}

func oneWay(ctx context.Context, s *Scene, f Fault) error {
	leader, others := s.leaderAndOthers(f.Choice)
	var lines []proxy.Line
	for _, m := range others {
		if f.Choice&2 == 0 {
			lines = append(lines, proxy.Line{From: leader.Name, To: m.Name})
		} else {
			lines = append(lines, proxy.Line{From: m.Name, To: leader.Name})
		}
	}
	s.Happened(leader.Name, map[bool]string{true: "sends nothing", false: "receives nothing"}[f.Choice&2 == 0])
	s.lines(ctx, f, proxy.Quality{Cut: true}, lines)
	return nil
}

// bridge leaves one member that reaches all others, which do not reach each
// other.
func bridge(ctx context.Context, s *Scene, f Fault) error {
	members := s.Cluster.Members()
	between := members[f.Choice%uint64(len(members))]
	var lines []proxy.Line
	for _, a := range members {
		for _, b := range members {
			if a != b && a != between && b != between {
				lines = append(lines, proxy.Line{From: a.Name, To: b.Name})
			}
		}
	}
	s.Happened(between.Name, "is the only connection between the others")
	s.lines(ctx, f, proxy.Quality{Cut: true}, lines)
	return nil
}

func (s *Scene) everyLine() (lines []proxy.Line) {
	for _, a := range s.Cluster.Members() {
		for _, b := range s.Cluster.Members() {
			if a != b {
				lines = append(lines, proxy.Line{From: a.Name, To: b.Name})
			}
		}
	}
	return lines
}

func loss(ctx context.Context, s *Scene, f Fault) error {
	quality := proxy.Quality{Loss: 0.1}
	if f.Choice&2 == 0 {
		quality.Loss = 0.5
	}
	s.lines(ctx, f, quality, s.everyLine())
	return nil
}

func delay(ctx context.Context, s *Scene, f Fault) error {
	s.lines(ctx, f, proxy.Quality{Delay: 75 * time.Millisecond, Jitter: 50 * time.Millisecond}, s.everyLine())
	return nil
}
