package growthlimit

// oldFactor is how many times the room the old versions of a resource may take. It is large because
// every busy cluster has old versions, and the next compaction frees them.
const oldFactor = 4

// writes are bytes that were written since the last compaction.
type writes struct{ created, deleted, rewritten int64 }

func (w writes) plus(more writes, sign int64) writes {
	return writes{w.created + sign*more.created, w.deleted + sign*more.deleted, w.rewritten + sign*more.rewritten}
}

func (w writes) total() int64 { return w.created + w.rewritten }

// shortLived leaves out the cleanup of earlier keys, which takes no room.
func (w writes) shortLived() int64 { return min(w.created, w.deleted) }

// old is the part that a compaction frees.
func (w writes) old() int64 { return w.shortLived() + w.rewritten }

func (a *account) addWrites(w writes, sign int64) {
	for ; a != nil; a = a.parent {
		a.uncompacted = a.uncompacted.plus(w, sign)
	}
}

// period has the writes up to a revision, by their narrowest accounts. Its exported fields are saved.
type period struct {
	Last    int64 `json:"last"`
	Excused int64 `json:"excused"`
	bytes   int64
	writes  map[*account]writes
}

// record counts a change until it is compacted.
func (g *Guard) record(a *account, w writes, excused int64) {
	if n := len(g.periods); n == 0 || g.periods[n-1].writes == nil || g.periods[n-1].bytes >= g.quota/500 {
		g.periods = append(g.periods, period{writes: map[*account]writes{}})
	}
	p := &g.periods[len(g.periods)-1]
	p.Last = g.revision
	p.bytes += w.total() + w.deleted + excused
	p.Excused += excused
	g.excused.Add(excused)
	p.writes[a] = p.writes[a].plus(w, +1)
	a.addWrites(w, +1)
}

func (g *Guard) forget(purged int64) {
	for ; len(g.periods) > 0 && g.periods[0].Last <= purged; g.periods = g.periods[1:] {
		g.excused.Add(-g.periods[0].Excused)
		for a, w := range g.periods[0].writes {
			a.addWrites(w, -1)
		}
	}
}

// excuse gives the room of the old versions of a newly limited account to the other clients.
func (g *Guard) excuse(limited *account) {
	left := min(limited.uncompacted.old(), max(0, g.quota-g.Excused()))
	for i := range g.periods {
		p := &g.periods[i]
		for a, w := range p.writes {
			if a == limited || a.below(limited) != nil {
				bytes := min(left, w.deleted+w.rewritten)
				left -= bytes
				p.Excused += bytes
				g.excused.Add(bytes)
				a.addWrites(w, -1)
				delete(p.writes, a)
			}
		}
	}
}

// judgeOld limits the busiest part of a resource whose old versions are about to fill the quota.
func (g *Guard) judgeOld(resource *account) {
	if resource.uncompacted.old() <= max(oldFactor*g.free(), g.quota/200) {
		return
	}
	a, cause := resource.busiest(resource.uncompacted.total()/maxAtOnce), NewKeys
	if a.uncompacted.rewritten > a.uncompacted.created {
		cause = Rewrites
	}
	g.begin(a, cause)
}

// busiest follows the directories with the most writes, while these are more than least bytes and more
// than the writes of the keys beside the directories.
func (a *account) busiest(least int64) *account {
	var first *account
	own, most := a.uncompacted.total(), least
	for _, child := range a.Children {
		bytes := child.uncompacted.total()
		own -= bytes
		if bytes > most {
			first, most = child, bytes
		}
	}
	if first == nil || most < own {
		return a
	}
	return first.busiest(least)
}
