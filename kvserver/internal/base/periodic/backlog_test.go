package periodic

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyBulkWritesWaitForTheRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		operations            int
		behind, timeout, want time.Duration
	}{
		"no backlog":     {100, 0, time.Hour, 0},
		"kube-apiserver": {2, time.Hour, time.Hour, 0},
		"bulk":           {128, time.Hour, time.Hour, time.Second},
		"it catches up":  {100, time.Millisecond, time.Hour, time.Millisecond},
		"short timeout":  {100, time.Hour, time.Second, time.Second / 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := &Load{}, time.Now()
			l.SetBehind(c.behind > 0)
			defer time.AfterFunc(c.behind, func() { l.SetBehind(false) }).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			l.SlowBulk(ctx, c.operations)
			if got := time.Since(began); got != c.want || l.Slowed() != got {
				t.Errorf("%s: it has waited for %v and counted %v, want %v", name, got, l.Slowed(), c.want)
			}
		})
	}
}
