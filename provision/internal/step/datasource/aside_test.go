package datasource

import (
	"testing"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
)

func TestRankFormer(t *testing.T) {
	at := func(host, cluster string, term, index uint64) formerData {
		h := &engine.Host{}
		h.Name = host
		return formerData{Held: Held{Host: h}, Data: report.Data{Cluster: cluster, Term: term, Index: index, Voters: 3, Votes: true}}
	}
	wrong := at("b", "1", 2, 9)
	wrong.WrongData = "its hash differs"
	for name, c := range map[string]struct {
		found    []formerData
		first    string
		complete bool
	}{
		"the first to stop is behind": {[]formerData{at("a", "1", 2, 7), at("b", "1", 2, 9), at("c", "1", 2, 8)}, "b", true},
		"a deposed leader":            {[]formerData{at("a", "1", 2, 20), at("b", "1", 3, 9), {}}, "b", true},
		"another cluster":             {[]formerData{at("a", "1", 2, 7), at("b", "2", 5, 90), {}}, "a", false},
		"wrong data":                  {[]formerData{at("a", "1", 2, 7), wrong, at("c", "1", 2, 8)}, "c", true},
	} {
		copies := rankFormer(c.found, "a")
		if got := copies[0]; got.Host.Name != c.first || got.hasAllOf(copies) != c.complete {
			t.Errorf("%s: %s, complete %t", name, got.Host.Name, got.hasAllOf(copies))
		}
	}
}
