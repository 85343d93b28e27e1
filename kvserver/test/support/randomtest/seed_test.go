package randomtest

import "testing"

func TestSeedFollowsTheVariable(t *testing.T) {
	seed := func(origin string) uint64 {
		t.Setenv(variable, origin)
		return Seed(t)
	}
	for _, c := range []struct {
		first, second string
		same          bool
	}{{"aa85821", "aa85821", true}, {"aa85821", "7ce39c2", false}, {"", "", false}} {
		if a, b := seed(c.first), seed(c.second); (a == b) != c.same {
			t.Errorf("%+v: the seeds are %d and %d", c, a, b)
		}
	}
}
