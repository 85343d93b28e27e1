package archive

import (
	"testing"
	"time"
)

func TestHorizon(t *testing.T) {
	hour := func(n int) time.Time { return time.Unix(int64(n+10_000)*3600, 0) }
	for name, c := range map[string]struct {
		hours, stored []int
		keep, want    int // want is the position of the oldest snapshot to keep; -1 for no pruning
	}{
		"a right clock":      {hours: []int{0, 24, 48, 72, 96}, keep: 48, want: 1},
		"too young":          {hours: []int{0, 24, 48}, keep: 48, want: -1},
		"a month ahead":      {hours: []int{0, 24, 48, 768}, keep: 48, want: -1},
		"hours ahead":        {hours: []int{0, 1, 2, 22, 23}, keep: 4, want: -1},
		"once in the past":   {hours: []int{0, 24, -5000, 25, 26}, keep: 48, want: -1},
		"once in the future": {hours: []int{9000, 24, 48, 72, 96}, keep: 48, want: 1},
		"back and forth":     {hours: []int{0, 24, 0, 24, 0, 24, 0, 24}, keep: 48, want: -1},
		"a clock that races": {hours: []int{0, 24, 48, 72, 96}, stored: []int{0, 1, 2, 3, 4}, keep: 48, want: -1},
		"no reach":           {hours: []int{0, 1, 2, 3, 4}, keep: 0, want: 2},
	} {
		var objects []object
		stored := map[string]time.Time{}
		for i, h := range c.hours {
			o, _ := parseObject(snapshotName("a", uint64(i+1), 1, hour(h)))
			if objects = append(objects, o); c.stored != nil {
				stored[o.name] = hour(c.stored[i])
			}
		}
		if base, _ := horizon(objects, stored, objects[len(objects)-1].time, time.Duration(c.keep)*time.Hour); int(base.last)-1 != c.want {
			t.Errorf("%s: snapshot %d, want %d", name, int(base.last)-1, c.want)
		}
	}
}
