package recovery

import (
	"slices"
	"testing"

	"muster/provision/hint"
)

func TestChoose(t *testing.T) {
	a := Copy{Host: "a", Cluster: "1", Term: 5, Index: 100, Voters: 3, Votes: true}
	b := Copy{Host: "b", Cluster: "1", Term: 3, Index: 120, Voters: 3, Votes: true}
	c := Copy{Host: "c", Cluster: "1", Term: 5, Index: 99, Voters: 3, Votes: true}
	learner := Copy{Host: "d", Cluster: "1", Term: 5, Index: 101, Voters: 3}
	other := Copy{Host: "e", Cluster: "2", Term: 9, Index: 9, Voters: 1, Votes: true}
	forked := Copy{Host: "f", Cluster: "1", Term: 4, Index: 200, Revision: 150, Voters: 3, Votes: true, Differs: true}
	const kept = "; the other one is saved as a snapshot"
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
		"two clusters":                            {[]Copy{a, other}, "", nil, false, "choose one: muster recover --from e, or muster recover --from a" + kept},
		"two histories":                           {[]Copy{a, forked}, "", nil, false, "choose one: muster recover --from f, or muster recover --from a" + kept},
		"a clone is no second vote":               {[]Copy{original, clone}, "", []string{"a", "c"}, false, ""},
		"a lost log is no vote":                   {[]Copy{a, withoutLog}, "", []string{"a", "c"}, false, ""},
		"no such copy":                            {[]Copy{a}, "b", nil, false, "choose one of the others, or omit --from"},
		"no copy":                                 {nil, "", nil, false, "restore the last backup: muster restore FILE"},
	} {
		t.Run(name, func(t *testing.T) {
			find, err := choose("test", test.copies, test.from)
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
