package lineage

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

// data is a member's tracker, with the steps that tests take.
type data struct{ Tracker }

func created(history uint64) data { return data{Begin(1, 1, 1)}.elect(2, 100, history) }

// elect applies the mark of a leader; an ID of 0 is a leader of an earlier release.
func (d data) elect(term, id, history uint64) data {
	mark, revision := d.Lineage().NewMark(id, history), d.Tip.Revision
	if id == 0 {
		mark = Mark{}
	}
	d.Apply(d.Tip.Last+2, term, mark.Encode()) // raft's own entry lies in between
	d.Identify(mark)
	d.Tip.Revision = revision
	return d
}

func (d data) write(n int, value string) data {
	for range n {
		d.Apply(d.Tip.Last+1, d.Tip.Number, []byte(value))
		d.Tip.Revision++
	}
	return d
}

func (d data) skip(entries, term uint64) data {
	d.Skip(d.Tip.Last+entries, term, d.Tip.Revision)
	return d
}

func TestCompare(t *testing.T) {
	base := created(7).write(4, "a")
	for name, c := range map[string]struct {
		a, b   data
		differ bool
		common int64
	}{
		"equal":                            {a: base, b: base},
		"behind":                           {a: base, b: base.write(3, "a").elect(3, 101, 0).write(1, "b")},
		"empty":                            {b: base},
		"downgraded for a while":           {a: base.skip(11, 3), b: base.write(5, "a").elect(3, 101, 0).write(9, "a")},
		"created again":                    {a: base, b: created(8).write(4, "a"), differ: true},
		"set back, later term":             {a: base.write(9, "a"), b: base.elect(3, 101, 0), differ: true, common: 5},
		"set back by one write":            {a: base.write(1, "a"), b: base.elect(3, 101, 0), differ: true, common: 5},
		"set back, same term and index":    {a: base.elect(3, 101, 0), b: base.elect(3, 102, 0).write(2, "a"), differ: true, common: 5},
		"set back, leader without marks":   {a: base.write(9, "a"), b: base.elect(3, 0, 0), differ: true, common: 5},
		"running process cloned":           {a: base.write(1, "x"), b: base.write(1, "y"), differ: true},
		"clone is noticed in a later term": {a: base.write(1, "x").elect(3, 101, 0), b: base.write(1, "y").elect(3, 0, 0).write(1, "a"), differ: true},
	} {
		for _, pair := range [][2]data{{c.a, c.b}, {c.b, c.a}} {
			if fork, differ := Compare(pair[0].Lineage(), pair[1].Lineage()); differ != c.differ || fork.Revision != c.common {
				t.Errorf("%s: differ %v after revision %d, want %v and %d", name, differ, fork.Revision, c.differ, c.common)
			}
		}
	}
}

// A false alarm would stop a healthy member for good.
func TestStatesOfOneHistoryNeverDiffer(t *testing.T) {
	const seed = 1
	random := rand.New(rand.NewPCG(seed, 0))
	leader := created(7)
	follower, states := leader, []Lineage{}
	for i := range uint64(600) {
		step := func(d data) data { return d.write(1, "v") }
		if random.IntN(3) == 0 {
			term, id := leader.Tip.Number+1+random.Uint64N(2), random.Uint64N(2)*(i+200)
			step = func(d data) data { return d.elect(term, id, 0) }
		}
		leader = step(leader)
		if i/20%2 == 0 {
			follower = step(follower)
		} else if i%20 == 19 { // it has run an earlier release
			follower.Skip(leader.Tip.Last, leader.Tip.Number, leader.Tip.Revision)
		}
		if i%7 == 0 {
			states = append(states, leader.Lineage(), follower.Lineage())
		}
	}
	for i, a := range states {
		for j, b := range states {
			if _, differ := Compare(a, b); differ || a.Excludes(b.Tip().Last, b.Tip().Number) {
				t.Fatalf("seed %d: states %d and %d differ:\n%v\n%v", seed, i, j, a, b)
			}
		}
	}
	if n := len(leader.Lineage().Terms); n != keptTerms {
		t.Errorf("%d terms are kept, want %d", n, keptTerms)
	}
}

func TestOnlyANewClusterGetsAnID(t *testing.T) {
	if id := created(7).elect(3, 101, 8).Past.ID; id != 7 {
		t.Errorf("the second leader has changed the ID to %d", id)
	}
	if id := (data{}).skip(50, 4).elect(5, 101, 8).Past.ID; id != 0 {
		t.Errorf("an upgraded member has invented the ID %d", id)
	}
}

func TestEncoding(t *testing.T) {
	want := created(7).write(2, "a").elect(3, 101, 0).Lineage()
	text, _ := want.MarshalText()
	var got Lineage
	if err := got.UnmarshalText(text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for _, bad := range []string{"", "!", string(text[:len(text)-4]), "Z" + string(text[1:])} {
		if got.UnmarshalText([]byte(bad)) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// A release without lineages has applied the first mark for this member.
func TestMemberWithAGapTakesNoSecondID(t *testing.T) {
	young := data{Begin(1, 1, 1)}
	gap := young.skip(2, 2)
	for name, c := range map[string]struct {
		leader data
		want   uint64
	}{
		"itself": {gap, 0},
		"one that has not applied the first mark yet": {young, 0},
		"one that has applied it":                     {created(7), 7},
	} {
		member, encoded := gap, c.leader.Lineage().NewMark(101, 8).Encode()
		mark, _ := DecodeMark(encoded)
		member.Apply(5, 3, encoded)
		if member.Identify(mark); member.Past.ID != c.want {
			t.Errorf("the leader is %s: history %d, want %d", name, member.Past.ID, c.want)
		}
	}
}
