package recovery

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
)

func TestChoose(t *testing.T) {
	a := Copy{Host: "a", Cluster: "1", Term: 5, Index: 100, Voters: 3, Votes: true}
	b := Copy{Host: "b", Cluster: "1", Term: 3, Index: 120, Voters: 3, Votes: true}
	c := Copy{Host: "c", Cluster: "1", Term: 5, Index: 99, Voters: 3, Votes: true}
	learner := Copy{Host: "d", Cluster: "1", Term: 5, Index: 101, Voters: 3}
	other := Copy{Host: "e", Cluster: "2", Term: 9, Index: 9, Voters: 1, Votes: true}
	forked := Copy{Host: "f", Cluster: "1", Term: 4, Index: 200, Revision: 150, Voters: 3, Votes: true, Differs: true}
	choice := func(host string) string {
		return "each side has writes that the others lack, so choose one: run muster recover --from " + host +
			", or muster recover --from a, which uses the data on a"
	}
	withoutLog := c
	withoutLog.LogLost = true
	original, clone := a, c
	original.Member, clone.Member = "7", "7"
	for name, test := range map[string]struct {
		copies   []Copy
		from     string
		order    []string
		complete bool
		hint     string
	}{
		"the newest term decides, then the index": {[]Copy{b, c, a}, "", []string{"a", "c", "b"}, true, ""},
		"one of three may lack writes":            {[]Copy{a}, "", []string{"a"}, false, ""},
		"two of three have them all":              {[]Copy{b, a}, "", []string{"a", "b"}, true, ""},
		"a learner is no part of the quorum":      {[]Copy{a, learner}, "", []string{"d", "a"}, false, ""},
		"a copy that was named":                   {[]Copy{a, b, other}, "b", []string{"b", "e", "a"}, false, ""},
		"two clusters":                            {[]Copy{a, other}, "", nil, false, choice("e, which uses the data on e")},
		"two timelines":                           {[]Copy{a, forked}, "", nil, false, choice("f, which uses the data on f (revision 150)")},
		"a clone is no second vote":               {[]Copy{original, clone}, "", []string{"a", "c"}, false, ""},
		"a lost log is no vote":                   {[]Copy{a, withoutLog}, "", []string{"a", "c"}, false, ""},
		"no such copy":                            {[]Copy{a}, "b", nil, false, "choose one of the others, or omit --from"},
		"no copy":                                 {nil, "", nil, false, "restore the last backup: muster restore FILE"},
	} {
		t.Run(name, func(t *testing.T) {
			var seen diagnosis.Evidence
			for _, c := range test.copies {
				history := report.Lineage{ID: 1}
				if c.Differs {
					history = report.Lineage{ID: 2, Terms: []report.Term{{Number: c.Term, Last: c.Index, Revision: c.Revision}}}
				}
				lineage, _ := history.MarshalText()
				seen.Hosts = append(seen.Hosts, hostWith(c.Host, &report.Data{
					Cluster: c.Cluster, Member: cmp.Or(c.Member, c.Host), Term: c.Term, Index: c.Index, Voters: c.Voters, Votes: c.Votes, LogLost: c.LogLost, Lineage: string(lineage),
				}))
			}
			find, err := findOf("test", diagnosis.Rebuild(seen, diagnosis.Request{From: test.from}), test.from)
			if hint.Of(err) != test.hint {
				t.Fatalf("%v", err)
			}
			if err != nil {
				return
			}
			var order []string
			for _, c := range find.Copies {
				order = append(order, c.Host)
			}
			if !slices.Equal(order, test.order) || find.Complete != test.complete {
				t.Errorf("%q, complete %v", order, find.Complete)
			}
		})
	}
}

func TestWrongDataBesideAnEqualBackupNeedsFrom(t *testing.T) {
	lineage, _ := report.Lineage{ID: 1, Terms: []report.Term{{Number: 2, ID: 2, First: 1, Last: 100, Revision: 100}}}.MarshalText()
	seen := diagnosis.Evidence{
		Hosts: []diagnosis.Host{hostWith("a", &report.Data{
			Cluster: "1", Member: "a", Term: 2, Index: 100, Voters: 3, Votes: true, Lineage: string(lineage), Replayed: string(lineage), WrongData: "the keys differ",
		})},
		Setup: diagnosis.Setup{BackupTo: "s3://bucket"},
		Store: reading.Value([]archive.Span{{Cluster: "1", History: "1", Index: 100, Revision: 100, Lineage: string(lineage)}}),
	}
	_, err := findOf("test", diagnosis.Rebuild(seen, diagnosis.Request{}), "")
	if err == nil || !strings.Contains(err.Error(), "has a wrong value") || !strings.Contains(hint.Of(err), "muster restore") {
		t.Errorf("without --from: %v, with the hint %q", err, hint.Of(err))
	}
	find, err := findOf("test", diagnosis.Rebuild(seen, diagnosis.Request{From: "a"}), "a")
	if err != nil || !strings.Contains(strings.Join(find.Doubts, ""), "has a wrong value") {
		t.Errorf("with --from: %+v, %v", find, err)
	}
}

func TestOnlyAnEqualCopyReplacesTheAcceptedOne(t *testing.T) {
	for name, change := range map[string]func(*Copy, *report.Data){
		"equal":            func(*Copy, *report.Data) {},
		"older term":       func(c *Copy, _ *report.Data) { c.Term-- },
		"shorter log":      func(c *Copy, _ *report.Data) { c.Index-- },
		"another timeline": func(c *Copy, _ *report.Data) { c.Differs = true },
		"another cluster":  func(c *Copy, _ *report.Data) { c.Cluster = "2" },
		"wrong value":      func(_ *Copy, d *report.Data) { d.WrongData = "the keys differ" },
	} {
		used := Copy{Host: "a", Cluster: "1", Term: 5, Index: 100}
		next, data := used, &report.Data{}
		next.Host = "b"
		change(&next, data)
		r := Recovery{chosen: &Choice{Copies: []Copy{used, next}}, seen: &collector.Result{}}
		r.seen.Hosts = []diagnosis.Host{hostWith("b", data)}
		if got := r.asGood(next, used); got != (name == "equal") {
			t.Errorf("%s: asGood is %v", name, got)
		}
	}
}

func hostWith(name string, data *report.Data) diagnosis.Host {
	return diagnosis.Host{Name: name, Facts: reading.Value(diagnosis.Facts{HasData: true}), Data: reading.Value(diagnosis.Data{Found: data})}
}
