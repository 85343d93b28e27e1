package periodic

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkPausesOnlyForSomebody(t *testing.T) {
	const steps = 1000
	for name, test := range map[string]struct {
		requests, used int64 // one request arrives in each of the first steps
		awaited        bool
		want           time.Duration
	}{
		"no requests":      {},
		"requests":         {requests: steps, used: 70, want: steps * turn},
		"a single request": {requests: 1, want: serving / 2},
		"near the quota":   {requests: steps, used: 80},
		"somebody waits":   {requests: steps, awaited: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var step int64
			load := &Load{Requests: func() int64 { return min(step, test.requests) }, Quota: 100}
			if done := load.Hurry(); !test.awaited {
				done()
			}
			began, pause := time.Now(), load.PartTime(func() bool { return load.NearQuota(test.used) })
			for step = 1; step <= steps; step++ {
				<-time.After(turn)
				pause()
			}
			if paused := time.Since(began) - steps*turn; paused != test.want {
				t.Errorf("%s: the work has paused for %v, want %v", name, paused, test.want)
			}
		})
	}
}
