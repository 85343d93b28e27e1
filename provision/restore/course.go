package restore

import (
	"muster/provision/engine"
	"muster/provision/internal/course"
	"muster/provision/observed"
)

// decide describes the run to package course. Only this function asks who restores, and what.
func (s *Restore) decide(damage course.Damage) course.Course {
	r := course.Request{
		Lost: s.File == "" && s.Saved.SHA256 == "", Saved: s.Saved.SHA256, Raised: s.Contents.SHA256,
		Bump: s.Contents.Revision - s.Saved.Revision, Settled: s.Margin == nil, CanBuild: s.supply().canBuild, Damage: damage,
	}
	switch {
	case s.Adopts:
		r.Purpose = course.Adopts
	case s.Recovers:
		r.Purpose, r.Salvaged = course.Recovers, s.replacing != nil && len(s.replacing.past.Clusters) > 0
	}
	hosts := map[string]observed.Facts{}
	for _, h := range s.Hosts {
		hosts[h.Name] = h.Facts
	}
	return course.Decide(r, s.earlier, hosts)
}

// follow makes a course the one that the steps read.
func (s *Restore) follow(c course.Course) course.Course {
	s.decided, s.id = &c, c.Record.ID
	return c
}

// plan returns the course. A caller that takes single steps may have neither opened nor resumed the restore.
func (s *Restore) plan() course.Course {
	if s.decided == nil {
		return s.decide(course.Sound)
	}
	return *s.decided
}

func (s *Restore) getsData(h *engine.Host) bool { return s.plan().Hosts[h.Name].Data }

// due returns the hosts that get new data in this run.
func (s *Restore) due() []*engine.Host { return s.Only(s.getsData) }
