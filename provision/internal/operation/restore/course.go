package restore

import (
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/operation/restore/strategy"
)

// decide describes the run to package strategy. Only this function asks who restores, and what.
func (s *Restore) decide(damage strategy.Damage) strategy.Course {
	r := strategy.Request{
		Lost: s.File == "" && s.Saved.SHA256 == "", Saved: s.Saved.SHA256, Raised: s.Contents.SHA256,
		Bump: s.Contents.Revision - s.Saved.Revision, Settled: s.Margin == nil, CanBuild: s.supply.canBuild, Damage: damage,
	}
	switch {
	case s.Adopts:
		r.Purpose = strategy.Adopts
	case s.Recovers:
		r.Purpose, r.Salvaged = strategy.Recovers, len(s.replaced.past.Clusters) > 0
	}
	hosts := map[string]actual.Facts{}
	for _, h := range s.Hosts {
		hosts[h.Name] = h.Facts
	}
	return strategy.Decide(r, s.earlier, hosts)
}

// follow makes a course the one that the steps read.
func (s *Restore) follow(c strategy.Course) strategy.Course {
	s.decided, s.id = &c, c.Record.ID
	return c
}

// plan returns the course. A caller that takes single steps may have neither opened nor resumed the restore.
func (s *Restore) plan() strategy.Course {
	if s.decided == nil {
		return s.decide(strategy.Sound)
	}
	return *s.decided
}

func (s *Restore) getsData(h *engine.Host) bool { return s.plan().Hosts[h.Name].Data }

// due returns the hosts that get new data in this run.
func (s *Restore) due() []*engine.Host { return s.Only(s.getsData) }
