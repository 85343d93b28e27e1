package liveness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

const (
	clockStep = 100 * time.Millisecond
	// longestStep is how much one step counts at most.
	longestStep = 150 * time.Millisecond
	// longestOverload ends a wait on a machine that does not recover.
	longestOverload = 5 * time.Minute
)

// Clock measures the time in which this machine was able to work. Each step sleeps and syncs a
// file. A step counts only in part if it takes long, or if the threads of this process have waited
// for a processor, because the members have waited, too.
type Clock struct {
	elapsed     atomic.Int64
	steadySince time.Time // zero unless all time counts
	// Stop ends the clock, and returns the last error of its file.
	Stop func() error
}

// StartClock starts a clock for the disk of dir.
func StartClock(dir string) (*Clock, error) {
	file, err := os.CreateTemp(dir, "clock")
	if err != nil {
		return nil, fmt.Errorf("create the file that measures the disk: %w", err)
	}
	c := startClock(func() error {
		_, err := file.WriteAt([]byte{1}, 0)
		return errors.Join(err, file.Sync())
	})
	stop := c.Stop
	c.Stop = func() error { return errors.Join(stop(), file.Close(), os.Remove(file.Name())) }
	return c, nil
}

// SteadyClock counts all time. It is for a simulation, whose time stands still while the machine works.
func SteadyClock() *Clock { return &Clock{steadySince: time.Now(), Stop: func() error { return nil }} }

func startClock(work func() error) *Clock {
	stopped := make(chan error)
	c := &Clock{Stop: func() error { return <-stopped }}
	go func() {
		var err error
		for before := readUsage(); ; {
			began := time.Now()
			select {
			case <-time.After(clockStep):
			case stopped <- err:
				return
			}
			err = work()
			now := readUsage()
			c.elapsed.Add(int64(min(float64(time.Since(began))*now.speedSince(before), float64(longestStep))))
			before = now
		}
	}()
	return c
}

// Now is the time that has counted since the start.
func (c *Clock) Now() time.Duration {
	if !c.steadySince.IsZero() {
		return time.Since(c.steadySince)
	}
	return time.Duration(c.elapsed.Load())
}

// WithTimeout is context.WithTimeout on this clock.
func (c *Clock) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout+longestOverload)
	deadline := c.Now() + timeout
	go func() {
		defer cancel()
		for ctx.Err() == nil && c.Now() < deadline {
			<-time.After(clockStep)
		}
	}()
	return ctx, cancel
}
