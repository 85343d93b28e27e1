package kvserver

import (
	"math"

	"muster/kvserver/internal/base/budget"
)

// MemoryLimit returns the bytes that this process may use: the limit of its cgroup or the memory of
// the machine, whichever is less. It is math.MaxInt64 if both are unknown.
func MemoryLimit() int64 { return budget.Memory() }

func (c *Config) responseBudget() int64 {
	switch {
	case c.ResponseBudgetBytes == 0:
		return budget.DefaultSize()
	case c.ResponseBudgetBytes < 0:
		return math.MaxInt64
	}
	return c.ResponseBudgetBytes
}
