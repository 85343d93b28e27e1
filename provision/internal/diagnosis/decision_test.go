package diagnosis

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/report"
	"muster/kvserver/test/support/tier"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/snapshot"
)

// moment is a state of a cluster, with the numbers of its writes.
type moment struct {
	lineage report.Lineage
	writes  []int
}

func (m moment) lacks(other moment) bool {
	return slices.ContainsFunc(other.writes, func(w int) bool { return !slices.Contains(m.writes, w) })
}

// moments returns the states of a cluster that writes, elects, and is set back at random.
func moments(r *rand.Rand) []moment {
	all := []moment{{lineage: upTo(1)}}
	for step := range 2 + r.IntN(25) {
		from, elects := all[len(all)-1], r.IntN(4) == 0
		if elects && r.IntN(2) == 0 {
			from = all[r.IntN(len(all))]
		}
		next := moment{report.Lineage{ID: 1, Terms: slices.Clone(from.lineage.Terms)}, slices.Clone(from.writes)}
		if tip := &next.lineage.Terms[len(next.lineage.Terms)-1]; elects {
			tip.Ended = true
			next.lineage.Terms = append(next.lineage.Terms, report.Term{Number: tip.Number + 1 + r.Uint64N(2), ID: uint64(100 + step), First: tip.Last + 2, Last: tip.Last + 2, Revision: tip.Revision})
		} else {
			tip.Last, tip.Revision, next.writes = tip.Last+1, tip.Revision+1, append(next.writes, step)
		}
		all = append(all, next)
	}
	return all
}

func TestDecisionNamesEveryLoss(t *testing.T) {
	for seed := range tier.Sample(uint64(5000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		all, truth := moments(r), map[string]moment{}
		place := func(name string) report.Lineage {
			truth[name] = all[r.IntN(len(all))]
			return truth[name].lineage
		}
		o := healthy(3)
		on("abc", waits)(&o)
		on("abc", func(h *machine) {
			switch kind := r.IntN(4); {
			case kind == 0 && h.Name == "a":
				l := place(h.Name)
				h.answer, h.history.Lineage = healthy(1).machines[0].answer, l
				h.answer.View.Revision = l.Tip().Revision
			case kind == 0:
				empties(h)
			default:
				holds(place(h.Name))(h)
			}
		})(&o)
		o.backup = &Backup{}
		for _, name := range []string{"c1", "c1.1"}[:r.IntN(3)] {
			o.backup.Spans = append(o.backup.Spans, spanOf(name, place(name)))
		}
		usable := maps.Clone(truth)
		remembered := place("the state file")
		o.ledger.Lineage, o.ledger.Reached = text(remembered), remembered.Tip().Revision

		wanted := report.End("c1", place("")) // the source of a requested snapshot has no name
		for _, want := range []Request{{}, {From: "a"}, {Snapshot: &wanted}} {
			d := Rebuild(o.evidence(), want)
			for name, other := range truth {
				named := slices.ContainsFunc(d.Losses, func(s Source) bool { return s.Name == name })
				if lost := truth[d.Source.Name].lacks(other); name != "" && (lost != named || lost && d.Complete) {
					t.Fatalf("seed %d: %s lacks writes of %s: %v, but the losses are %v, complete %v", seed, d.Source, name, lost, d.Losses, d.Complete)
				}
			}
			for name, other := range usable {
				if !slices.ContainsFunc(d.Best, func(s Source) bool { return !truth[s.Name].lacks(other) }) {
					t.Fatalf("seed %d: none of %v has the writes of %s", seed, d.Best, name)
				}
				if slices.ContainsFunc(d.Best, func(s Source) bool { return truth[s.Name].lacks(other) && !other.lacks(truth[s.Name]) }) {
					t.Fatalf("seed %d: %s loses less than one of %v", seed, name, d.Best)
				}
			}
		}
	}
}

// Neither a snapshot nor a backup whose head is late has an exact position.
func TestDecisionNamesEveryLossBetweenBackups(t *testing.T) {
	for seed := range tier.Sample(uint64(2000)) {
		r := rand.New(rand.NewPCG(seed, 1))
		truth := map[string]int64{"a": 2 + r.Int64N(9), "c1": 2 + r.Int64N(9), "s.db": 2 + r.Int64N(9)}
		o := healthy(1)
		waits(&o.machines[0])
		if r.IntN(2) == 0 {
			empties(&o.machines[0])
			delete(truth, "a")
		} else {
			holds(upTo(truth["a"]))(&o.machines[0])
		}
		span := spanOf("c1", upTo(1+r.Int64N(truth["c1"])))
		span.Index = upTo(truth["c1"]).Tip().Last
		o.backup = &Backup{Spans: []archive.Span{span}}
		saved := snapshot.Manifest{Path: "s.db"}
		saved.ClusterID, saved.Revision = "c1", truth["s.db"]
		o.Snapshots, o.ledger.Reached, o.ledger.Lineage = onWorkstation(saved), saved.Revision, text(upTo(saved.Revision))

		d := Rebuild(o.evidence(), Request{})
		for name, revision := range truth {
			named := slices.ContainsFunc(d.Losses, func(s Source) bool { return s.Name == name }) ||
				slices.ContainsFunc(d.Doubts, func(doubt string) bool { return strings.Contains(doubt, " "+name+" ") })
			if revision > truth[d.Source.Name] && (!named || d.Complete) {
				t.Fatalf("seed %d: of %v, %s lacks writes of %s, but the losses are %v and the doubts %q", seed, truth, d.Source, name, d.Losses, d.Doubts)
			}
		}
	}
}

func TestBackupBesideACopyThatWasSetBack(t *testing.T) {
	setBack := func(revision int64) report.Lineage {
		l := upTo(7)
		l.Terms = append(l.Terms, report.Term{Number: 9, ID: 9, First: 8, Last: 30, Revision: revision})
		return l
	}
	broken, earlierLife := spanOf("lost", upTo(11)), upTo(80)
	broken.Index, broken.Broken, earlierLife.ID = 6, true, 5
	for name, c := range map[string]struct {
		revision int64
		span     archive.Span
		want     string
	}{
		"higher revision, lower index": {7, spanOf("lost", upTo(11)), "lost"},
		"same revision":                {7, spanOf("lost", upTo(7)), "a"},
		"entries are missing":          {7, broken, "a"},
		"earlier life of the cluster":  {7, spanOf("lost", earlierLife), "a"},
		"the copy has overtaken it":    {20, spanOf("lost", upTo(8)), "a lost"},
	} {
		o := healthy(1)
		waits(&o.machines[0])
		holds(setBack(c.revision))(&o.machines[0])
		o.backup = &Backup{Spans: []archive.Span{c.span, spanOf("present", setBack(c.revision))}}
		var got []string
		for _, s := range Rebuild(o.evidence(), Request{}).Best {
			got = append(got, s.Name)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, want %s", name, got, c.want)
		}
	}
}

// The leader was killed between the newest changes and the head that describes them.
func TestLateHeadDoesNotHideAFork(t *testing.T) {
	for term, losses := range map[uint64]int{2: 1, 3: 0} {
		o := healthy(1)
		setBackTo(92)(&o.machines[0])
		late := spanOf("c1", upTo(91))
		late.Index, late.Term = 96, term
		o.backup = &Backup{Spans: []archive.Span{late}}
		if d := Rebuild(o.evidence(), Request{From: "a"}); len(d.Losses) != losses {
			t.Errorf("the backup ends in term %d: the losses are %v", term, d.Losses)
		}
	}
}

func TestLateHeadDoesNotMakeASnapshotLookNewer(t *testing.T) {
	o := healthy(1)
	empties(&o.machines[0])
	late := spanOf("c1", upTo(3))
	late.Index = 100
	o.backup = &Backup{Spans: []archive.Span{late}}
	saved := snapshot.Manifest{Path: "s.db"}
	saved.ClusterID, saved.Revision = "c1", 7
	o.Snapshots = onWorkstation(saved)
	if d := Rebuild(o.evidence(), Request{}); d.Source.Kind != Continuous || !strings.Contains(strings.Join(d.Doubts, "; "), "s.db") {
		t.Errorf("the source is %s, with the doubts %q", d.Source, d.Doubts)
	}
}

func TestLostClusterBesideARunningOneIsOffered(t *testing.T) {
	lost, running := spanOf("c1.1", upTo(3)), spanOf("c2.1", upTo(5))
	running.Cluster = "c2"
	o := healthy(1)
	isNew(&o.machines[0])
	forgets(&o)
	o.Original, o.backup = reading.Value(Original{ClusterID: "c2"}), &Backup{Spans: []archive.Span{lost, running}}
	if f := Of(o.evidence())[0]; f.Next != status || !strings.Contains(f.Remedy, "muster restore --history c1.1") ||
		strings.Contains(f.Remedy, "c2.1") {
		t.Errorf("%+v", f)
	}
}

func TestSnapshotOfUnknownOriginIsDoubted(t *testing.T) {
	for cluster, doubted := range map[string]bool{"c1": false, "c2": true, "": true} {
		o := healthy(1)
		empties(&o.machines[0])
		saved := snapshot.Manifest{Path: "s.db"}
		saved.ClusterID, saved.Revision = cluster, 5000
		o.Snapshots = onWorkstation(saved)
		if what := Of(o.evidence())[0].What; strings.Contains(what, "may belong to another cluster") != doubted {
			t.Errorf("a snapshot of cluster %q: %s", cluster, what)
		}
	}
}

func TestUnreadHistoryOfOneMemberHidesNothing(t *testing.T) {
	for _, setBack := range []bool{false, true} {
		o := healthy(3)
		if setBack {
			for i := range o.machines {
				o.machines[i].history.Lineage.Terms = append(upTo(50).Terms, report.Term{Number: 3, ID: 3, First: 51, Last: 100, Revision: 100})
			}
		}
		fail(&o.machines[0].History)
		o.machines[0].answer.View.Revision = 101
		found := Of(o.evidence())
		if problem, _ := found.First(); (problem.Code == SetBack) != setBack || !setBack && problem.Code != "" {
			t.Errorf("set back: %v; findings: %s", setBack, summary(found))
		}
	}
}

func TestWrongDataIsTheLastSource(t *testing.T) {
	backedUp := backup(func(b *Backup) { b.Spans = []archive.Span{spanOf("c1", upTo(100))} })
	for name, c := range map[string]struct {
		other accident
		want  string
	}{
		"an equal copy":   {on("b", func(h *machine) { h.HasData = true; holds(upTo(100))(h) }), "b"},
		"an equal backup": {backedUp, "c1"},
		"an older copy":   {on("b", func(h *machine) { h.HasData = true; holds(upTo(95))(h) }), "a"},
	} {
		wrong := func(h *machine) { stops(h); holds(upTo(100))(h); h.Inspected().WrongData = "the keys differ" }
		d := Rebuild(after(3, on("a", wrong), on("bc", empties), c.other), Request{})
		warns := strings.Contains(strings.Join(d.Doubts, ""), "wrong value")
		if d.Source.Name != c.want || warns != (c.want == "a") || warns && d.Complete {
			t.Errorf("with %s the source is %v, with the doubts %q", name, d.Source, d.Doubts)
		}
	}
}
