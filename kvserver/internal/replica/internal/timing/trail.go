package timing

import (
	"sync"
	"time"
)

const maxMarks = 256

// Trail remembers when a growing index had which value. Older values are kept less exactly.
type Trail struct {
	mu    sync.Mutex
	marks []mark
}

type mark struct {
	index uint64
	at    time.Time
}

// Reach notes the present value.
func (t *Trail) Reach(index uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.marks); n > 0 && t.marks[n-1].index >= index {
		return
	}
	t.marks = append(t.marks, mark{index, now})
	if len(t.marks) <= maxMarks {
		return
	}
	// The mark goes whose neighbours are closest, relative to their age.
	gap := func(i int) float64 {
		return float64(t.marks[i+1].at.Sub(t.marks[i-1].at)) / float64(now.Sub(t.marks[i-1].at)+1)
	}
	least := 1
	for i := 2; i < maxMarks; i++ {
		if gap(i) < gap(least) {
			least = i
		}
	}
	t.marks = append(t.marks[:least], t.marks[least+1:]...)
}

// Behind returns for how long, at least, the value has been above index.
func (t *Trail) Behind(index uint64, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.marks {
		if m.index > index {
			return max(0, now.Sub(m.at))
		}
	}
	return 0
}
