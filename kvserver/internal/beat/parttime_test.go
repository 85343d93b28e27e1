package beat

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesLeaveTimeForTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work, step = 4 * time.Second, 10 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began, pause := time.Now(), PartTime(ctx)
		for range work / step {
			<-time.After(step)
			pause()
		}
		if took := time.Since(began); took == work || ctx.Err() != nil {
			t.Errorf("%v of work took %v, want some pauses and no timeout", work, took)
		}
	})
}
