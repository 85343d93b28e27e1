package doctor

import (
	"strings"
	"testing"
	"time"

	"muster/provision/onhost/probe"
)

func TestNearerLeader(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		// sites has a letter for each of the voters 0, 1, 2 and so on. Voter 0 leads.
		sites, candidates string
		between           time.Duration
		want              string
	}{
		"alone at its site":          {"abb", "012", 40 * ms, "1"},
		"with the majority":          {"aab", "012", 40 * ms, ""},
		"three sites":                {"abc", "012", 40 * ms, ""},
		"two of five at its site":    {"aabbb", "01234", 40 * ms, "2"},
		"no site has a majority":     {"abbcc", "01234", 40 * ms, ""},
		"zones":                      {"abb", "012", 2 * ms, ""},
		"a near member is unhealthy": {"abb", "02", 40 * ms, "2"},
		"one member":                 {"a", "0", 40 * ms, ""},
	} {
		voters := strings.Split("01234"[:len(test.sites)], "")
		var pairs []PairCheck
		for i, from := range voters {
			for j, to := range voters {
				trip := ms / 5
				if test.sites[i] != test.sites[j] {
					trip = test.between
				}
				busy := probe.Trip{Median: trip + time.Duration(1-min(i, 1))*30*ms} // the load of the leader is no distance
				pairs = append(pairs, PairCheck{From: from, To: to, Trip: busy})
			}
		}
		if got := nearerLeader(pairs, voters, "0", strings.Split(test.candidates, "")); got != test.want {
			t.Errorf("%s: proposed %q, want %q", name, got, test.want)
		}
	}
}
