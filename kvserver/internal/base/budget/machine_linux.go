package budget

import (
	"math"
	"syscall"
)

// machineMemory does not read /proc/meminfo, which the sandbox of muster's unit hides.
func machineMemory() int64 {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return math.MaxInt64
	}
	return int64(info.Totalram) * int64(info.Unit)
}
