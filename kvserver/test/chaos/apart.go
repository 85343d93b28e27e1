package main

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// apartVariable is set for a process that has its mounts for itself.
const apartVariable = "CHAOS_APART"

// apart runs the program again with mounts of its own, as root, so that none is
// left behind however it ends.
func apart(ctx context.Context, mounts bool, run func() error) error {
	if !mounts || os.Getuid() != 0 || os.Getenv(apartVariable) != "" {
		return run()
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	again := exec.CommandContext(ctx, self, os.Args[1:]...)
	again.Env = append(os.Environ(), apartVariable+"=1")
	again.Stdin, again.Stdout, again.Stderr = os.Stdin, os.Stdout, os.Stderr
	again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGTERM}
	again.Cancel = func() error { return again.Process.Signal(syscall.SIGTERM) }
	again.WaitDelay = time.Minute
	return again.Run()
}
