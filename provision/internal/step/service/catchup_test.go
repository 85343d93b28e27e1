package service

import "testing"

func TestCatchUpCountsAsProgressUntilItEnds(t *testing.T) {
	const looks = 1000
	for name, test := range map[string]struct {
		// The member applies speed entries between two looks, and the others load entries.
		behind, speed, load uint64
		want                int
	}{
		"an idle cluster":            {behind: 1000, speed: 100, want: 10},
		"under load":                 {behind: 1000, speed: 100, load: 50, want: 20},
		"as fast as the load":        {behind: 1000, speed: 100, load: 100, want: 10},
		"slower than the load":       {behind: 1000, speed: 100, load: 200, want: 10},
		"stuck":                      {behind: 1000, load: 50, want: 1},
		"current, and yet not ready": {speed: 100, load: 100},
	} {
		var c catchUp
		got := 0
		for look := range uint64(looks) {
			others := 1 + test.behind + look*test.load
			if c.advance(min(others, 1+look*test.speed), func() uint64 { return others }) {
				got++
			}
		}
		if got != test.want {
			t.Errorf("%s: %d looks show progress, want %d", name, got, test.want)
		}
	}
}
