package liveness

import (
	"fmt"
	"os"
	"path/filepath"
)

// usualSlowdown is how much slower a thread runs because of the other processes of the test.
const usualSlowdown = 3

// usage is how many nanoseconds the threads of this process have run, and waited for a processor.
type usage struct{ running, waiting int64 }

// readUsage returns zeros if the kernel has no such statistics.
func readUsage() (total usage) {
	threads, _ := filepath.Glob("/proc/self/task/*/schedstat")
	for _, thread := range threads {
		var own usage
		text, _ := os.ReadFile(thread) // it may have ended
		_, _ = fmt.Sscan(string(text), &own.running, &own.waiting)
		total = usage{total.running + own.running, total.waiting + own.waiting}
	}
	return total
}

// speedSince is the share of the usual speed that the threads had, at most 1.
func (u usage) speedSince(before usage) float64 {
	running, waiting := u.running-before.running, u.waiting-before.waiting
	if running <= 0 || waiting <= 0 {
		return 1
	}
	return min(1, usualSlowdown*float64(running)/float64(running+waiting))
}
