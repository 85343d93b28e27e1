package testenv

import (
	"os"
	"testing"
)

// Signal 0 only checks the target.
func TestSignalRefusesGroupsAndInit(t *testing.T) {
	for pid, sent := range map[int]bool{-1: false, 0: false, 1: false, os.Getpid(): os.Getpid() > 1} {
		if err := Signal(pid, 0); (err == nil) != sent {
			t.Errorf("process %d: %v", pid, err)
		}
	}
}
