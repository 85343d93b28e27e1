//go:build !linux

package budget

import "math"

func machineMemory() int64 { return math.MaxInt64 }
