package timing

import (
	"context"
	"math/rand/v2"
	"syscall"
	"time"
)

// Starvation has the times that this process has waited for a processor.
type Starvation struct{ Operations }

// Sleep waits for about d, notes how late it woke up, and reports whether ctx is still alive. A process
// that uses half a processor or more is busy and not starved: its work would make any member late.
func (s *Starvation) Sleep(ctx context.Context, d time.Duration) bool {
	d = d*3/4 + rand.N(d/2)
	began, used := time.Now(), processorTime()
	select {
	case <-time.After(d):
	case <-ctx.Done():
		return false
	}
	due, now := began.Add(d), time.Now()
	if processorTime()-used >= now.Sub(began)/2 {
		due = now
	}
	s.End(due, now)
	return true
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
