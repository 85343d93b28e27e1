package engine

import (
	"context"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
)

// progressInterval is the time between two events about one transfer. A quick
// one has none.
const progressInterval = time.Second

// Progress returns a function that reports a transfer: it is called with the number of
// bytes that are done and of all bytes, from any goroutine.
func (h *Host) Progress(what string) func(done, total int64) {
	var mu sync.Mutex
	var begun, last time.Time
	var first int64 // bytes at the first call
	name := h.step
	return func(done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		h.run.progressed.Store(&now)
		if begun.IsZero() || done < first {
			begun, last, first = now, now, done
		}
		if now.Sub(last) < progressInterval {
			return
		}
		last = now
		rate := float64(done-first) / now.Sub(begun).Seconds()
		text := fmt.Sprintf("%s: %s of %s, %s/s", what, size(done), size(total), size(int64(rate)))
		if rate > 0 && done < total {
			text += fmt.Sprintf(", %v left", time.Duration(math.Ceil(float64(total-done)/rate))*time.Second)
		}
		h.run.Report(Progress, name, h.Name, text)
	}
}

// LastProgress returns when a transfer of any host in the run has last advanced; zero if none has.
func (h *Host) LastProgress() time.Time {
	if last := h.run.progressed.Load(); last != nil {
		return *last
	}
	return time.Time{}
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

// Counted is a reader of Total bytes that calls Tell with what was read so far.
type Counted struct {
	io.Reader
	Total int64
	Tell  func(done, total int64)
	done  int64
}

func (c *Counted) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.done += int64(n)
	c.Tell(c.done, c.Total)
	return n, err
}

// WhileProgressing returns a context that ends after a timeout, which counts from LastProgress.
func (h *Host) WhileProgressing(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for left := timeout; left > 0; left = time.Until(h.LastProgress().Add(timeout)) {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return ctx, func() { cancel(nil) }
}
