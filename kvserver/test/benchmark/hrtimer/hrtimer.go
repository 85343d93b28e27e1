// Package hrtimer waits for less than a millisecond. Go's timers round up to a millisecond in an idle process, and
// nanosleep keeps one of the runtime's processors from all other goroutines. A timerfd wakes the network poller.
package hrtimer

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer is for one goroutine.
type Timer struct {
	fd   int // File.Fd would make reads block a thread
	file *os.File
}

// New returns a timer, which must be closed.
func New() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	return &Timer{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

// Until returns at a time, or at once if that has passed.
func (t *Timer) Until(due time.Time) error {
	left := time.Until(due)
	if left <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(left.Nanoseconds())}, nil); err != nil {
		return fmt.Errorf("set a timer: %w", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

// Close releases the timer.
func (t *Timer) Close() { _ = t.file.Close() }
