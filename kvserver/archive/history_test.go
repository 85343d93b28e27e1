package archive

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/report/lineage"
)

// names returns objects from a short form: "a s10@5" is a snapshot of the cluster a after
// entry 10, written at second 5, and "a 11-20@7" is a log.
func named(t *testing.T, text ...string) []object {
	t.Helper()
	var names []string
	for _, one := range text {
		var cluster string
		var first, last uint64
		var second int64
		at := func() time.Time { return time.Unix(second, 0) }
		if n, _ := fmt.Sscanf(one, "%s s%d@%d", &cluster, &last, &second); n == 3 {
			names = append(names, snapshotName(cluster, last, 1, at()))
		} else if n, err := fmt.Sscanf(one, "%s %d-%d@%d", &cluster, &first, &last, &second); n == 4 {
			names = append(names, logName(cluster, first, last, 1, at())+encryptedSuffix)
		} else {
			t.Fatalf("%s: %v", one, err)
		}
	}
	objects := parseObjects(append(names, "a/notes.txt", "snapshot-1.db.zst"))
	if len(objects) != len(text) {
		t.Fatalf("%d objects from %q", len(objects), names)
	}
	return objects
}

func short(objects []object) string {
	var all []string
	for _, o := range objects {
		if o.snapshot {
			all = append(all, fmt.Sprintf("%s s%d@%d", o.cluster, o.last, o.time.Unix()))
		} else {
			all = append(all, fmt.Sprintf("%s %d-%d@%d", o.cluster, o.first, o.last, o.time.Unix()))
		}
	}
	return strings.Join(all, ", ")
}

// choose returns the objects of the state at a time.
func choose(all []Span, at time.Time) ([]object, error) {
	span, at, err := Point{At: at}.resolve(all)
	return span.leadingTo(at), err
}

func spans(objects []object) []Span { return spansOf(group(objects)) }

// headed returns series with heads: of the data with an ID, in one term up to the last object.
func headed(objects []object, ids map[string]uint64) []*series {
	all := group(objects)
	for _, s := range all {
		last := s.tip().last
		s.head = &head{Index: last, Lineage: lineage.Lineage{ID: ids[s.name], Terms: []lineage.Term{{Number: 2, ID: ids[s.name], First: 1, Last: last}}}}
	}
	return all
}

func TestChoose(t *testing.T) {
	// A snapshot among the logs, an outage after entry 40, and a cluster that was restored.
	objects := named(t, "a s10@10", "a 11-20@20", "a 15-30@30", "a s25@26", "a 31-40@40", "a s90@90", "a 91-95@95", "b s3@100", "b 4-9@110")
	all := spans(objects)
	for i, want := range []string{"a 10-40", "a 90-95", "b 100-110"} {
		if len(all) != 3 || fmt.Sprintf("%s %d-%d", all[i].Cluster, all[i].From.Unix(), all[i].To.Unix()) != want {
			t.Fatalf("spans %+v", all)
		}
	}
	for second, want := range map[int64]string{
		10:  "a s10@10, a 11-20@20, a 15-30@30, a 31-40@40",
		25:  "a s10@10, a 11-20@20, a 15-30@30, a 31-40@40",
		26:  "a s25@26, a 15-30@30, a 31-40@40",
		60:  "", // nothing is known of that time
		90:  "a s90@90, a 91-95@95",
		105: "b s3@100, b 4-9@110",
		0:   "b s3@100, b 4-9@110",
		9:   "",
	} {
		at := time.Time{}
		if second != 0 {
			at = time.Unix(second, 0)
		}
		got, err := choose(all, at)
		if short(got) != want || (err != nil) != (want == "") {
			t.Errorf("second %d: %s (%v), want %s", second, short(got), err, want)
		}
	}
	shared := spans(named(t, "a s10@0", "a 11-20@7200", "b s3@60", "b 4-9@7300"))
	if _, err := choose(shared, time.Time{}); err == nil || !strings.Contains(err.Error(), "the clusters a and b both write") {
		t.Errorf("two clusters at one place: %v", err)
	}
	if _, err := choose(nil, time.Time{}); err == nil {
		t.Error("no error without a backup")
	}
}

func TestSeveralHistories(t *testing.T) {
	drill := []string{"a.1 s1@10", "a.1 2-9@50", "b.2 s1@20", "b.2 2-3@30"}
	lives := []string{"a.1 s1@10", "a.1 2-9@20", "a.2 s9@30", "a.2 10-12@40"}
	for name, test := range map[string]struct {
		objects []string
		ids     map[string]uint64
		change  func([]*series)
		point   Point
		want    string // the objects, or a part of the error and its hint
	}{
		"a drill in between":      {objects: drill, want: "choose one with --history: a.1 ("},
		"before the drill":        {objects: drill, point: Point{At: time.Unix(15, 0)}, want: "a.1 s1@10, a.1 2-9@50"},
		"one that is named":       {objects: drill, point: Point{History: "a.1"}, want: "a.1 s1@10, a.1 2-9@50"},
		"an unknown name":         {objects: drill, point: Point{History: "c"}, want: "the backup has no timeline c"},
		"replaced, and goes on":   {objects: drill, change: func(s []*series) { s[1].head.Replaces = []string{"a"} }, want: "both write"},
		"the end of a first life": {objects: lives, ids: map[string]uint64{"a.1": 1, "a.2": 2}, point: Point{At: time.Unix(25, 0)}, want: "a.1 s1@10, a.1 2-9@20"},
		"a gap between series":    {objects: lives, ids: map[string]uint64{"a.1": 1, "a.2": 1}, point: Point{At: time.Unix(25, 0)}, want: "no states between"},
		"one history in two":      {objects: lives, ids: map[string]uint64{"a.1": 1, "a.2": 1}, point: Point{History: "a.1"}, want: "a.2 s9@30, a.2 10-12@40"},
		"a missing object":        {objects: []string{"a s1@10", "a 2-4@20", "a 8-9@40"}, want: "pass --at 1970-01-01T00:00:20Z"},
		"before a missing object": {objects: []string{"a s1@10", "a 2-4@20", "a 8-9@40"}, point: Point{At: time.Unix(20, 0)}, want: "a s1@10, a 2-4@20"},
		"the last one is missing": {objects: []string{"a s1@10", "a 2-4@20"}, change: func(s []*series) { s[0].head.Index = 9 }, want: "an object is missing"},
		"overlapping logs":        {objects: []string{"a s10@10", "a 11-20@20", "a 25-28@28", "a 15-30@30"}, want: "a s10@10, a 11-20@20, a 15-30@30"},
		"a clock that went back":  {objects: []string{"a s1@50", "a s9@10"}, want: "a s9@10"},
	} {
		all := headed(named(t, test.objects...), test.ids)
		if test.change != nil {
			test.change(all)
		}
		span, at, err := test.point.resolve(spansOf(all))
		if got := short(span.leadingTo(at)); err == nil && got != test.want || err != nil && !strings.Contains(err.Error()+hint.Of(err), test.want) {
			t.Errorf("%s: %s (%v; %s), want %s", name, got, err, hint.Of(err), test.want)
		}
	}
}

// A cluster that is created again gets the ID that a restore has replaced.
func TestOrderOfHistories(t *testing.T) {
	for name, test := range map[string]struct {
		objects  []string
		periodic []string
		want     string // the history, or a part of the error
	}{
		"created again after a restore":   {objects: []string{"a.1 s1@10", "a.3 s1@30", "b.2 s1@20"}, want: "a.3"},
		"the first life is deleted":       {objects: []string{"a.3 s1@30", "b.2 s1@20"}, want: "a.3"},
		"restored under an earlier clock": {objects: []string{"a.1 s1@30", "b.2 s1@20"}, want: "both write"},
		"etcd, created again":             {[]string{"a.1 s1@10", "a.2 s1@30", "b.1 s1@20"}, []string{"a.1", "a.2", "b.1"}, "a.2"},
		"etcd under an earlier clock":     {[]string{"a.1 s1@30", "b.1 s1@20"}, []string{"a.1", "b.1"}, "both write"},
		"created again with etcd":         {[]string{"a.1 s1@30", "a.9 s1@10"}, []string{"a.1"}, "a.1"},
	} {
		all := headed(named(t, test.objects...), map[string]uint64{"a.1": 1, "a.2": 2, "a.3": 3, "a.9": 9})
		for _, s := range all {
			if s.periodic = slices.Contains(test.periodic, s.name); s.cluster() == "b" {
				s.head.Replaces = []string{"a"}
			}
		}
		span, _, err := Point{}.resolve(spansOf(all))
		if err == nil && span.History != test.want || err != nil && (test.want != "both write" || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %q, %v; want %s", name, span.History, err, test.want)
		}
	}
}

// Lists show whole seconds: the beginning rounded down, and the end rounded up.
func TestListedTimesCanBeRestored(t *testing.T) {
	from, to := time.Unix(10, 5e8), time.Unix(20, 5e8)
	all := spans(parseObjects([]string{snapshotName("a", 1, 1, from), logName("a", 2, 3, 1, to), snapshotName("a", 9, 1, time.Unix(90, 0))}))
	for second, want := range map[int64]time.Time{10: from, 21: to} {
		if _, at, err := (Point{At: time.Unix(second, 0)}).resolve(all); err != nil || !at.Equal(want) {
			t.Errorf("second %d: %v, %v; want %v", second, at, err, want)
		}
	}
}

// The numbers order the series of all clusters, whatever the clocks say.
func TestNewSeriesHasTheHighestNumber(t *testing.T) {
	for want, text := range map[string][]string{
		"a.5": nil, "a.10": {"a s1@1", "a.3 s1@1", "a.7 s1@1", "ab.9 s1@1", "b.8 s1@1"}, "a.11": {"a.9 s1@1", "a.10 s1@1"},
	} {
		if got := newSeries(group(named(t, text...)), "a", time.UnixMilli(5)); got != want {
			t.Errorf("of %q: %s, want %s", text, got, want)
		}
	}
}

// The empty cluster that somebody has created does not delete the backup of the lost one.
func TestPruningSparesOtherHistories(t *testing.T) {
	objects := named(t, "a.1 s1@10", "a.1 s5@20", "b.1 s1@30", "c.1 s1@9000000", "c.1 s7@9000001")
	all := headed(objects, map[string]uint64{"a.1": 1, "b.1": 2, "c.1": 3})
	all[2].head.Replaces = []string{"b"}
	names := []string{headName("a.1"), headName("b.1"), headName("c.1")}
	for _, o := range objects {
		names = append(names, o.name)
	}
	_, got := expired(names, all, objects[4])
	if want := []string{objects[2].name, headName("b.1"), objects[3].name}; !slices.Equal(got, want) {
		t.Errorf("deleted %q, want %q", got, want)
	}
}

func TestOutdated(t *testing.T) {
	const week = int64(keepStopped / time.Second)
	objects := named(t, "a s10@10", "a 11-20@20", "a s20@21", "a 21-30@30", "b s5@50", "b 6-9@60", "b s8@59", "b 10-12@70", "b s12@80")
	for since, want := range map[int64]string{
		5:  "",
		25: "a s10@10, a 11-20@20",
		60: "a s10@10, a 11-20@20, b s5@50",
		// a has not written for longer than b
		65 + week: "a s10@10, a s20@21, a 11-20@20, a 21-30@30, b s5@50, b s8@59, b 6-9@60, b 10-12@70",
		99 + week: short(objects),
	} {
		got := outdated(objects, time.Unix(since, 0))
		slices.SortFunc(got, func(a, b object) int { return slices.Index(objects, a) - slices.Index(objects, b) })
		if short(got) != want {
			t.Errorf("before second %d: %s, want %s", since, short(got), want)
		}
	}
}

// A follower deletes its entries up to there.
func TestLastUploadIsNotTakenForStored(t *testing.T) {
	s := headed(named(t, "a s10@10", "a 11-20@20", "a 21-30@30"), nil)[0]
	for head, want := range map[uint64]uint64{0: 20, 20: 20, 30: 30, 40: 30} {
		if s.head.Index = head; s.stored() != want {
			t.Errorf("with the head at %d: %d, want %d", head, s.stored(), want)
		}
	}
}
