//go:build unix

package budget

import (
	"math"
	"syscall"
)

// OpenFiles is how many files and connections this process may have open; 0 if that is unknown.
func OpenFiles() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, math.MaxInt32))
}
