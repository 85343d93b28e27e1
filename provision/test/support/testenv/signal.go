package testenv

import (
	"fmt"
	"syscall"
)

// Signal signals one process. systemd reports the ID 0 for a unit that has just died, and kill(2)
// would take that for the process group of the test, which includes make.
func Signal(pid int, signal syscall.Signal) error {
	if pid <= 1 {
		return fmt.Errorf("send %v: %d is not the ID of a process of the test", signal, pid)
	}
	return syscall.Kill(pid, signal)
}
