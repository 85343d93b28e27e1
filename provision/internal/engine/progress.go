package engine

import (
	"context"
	"io"
	"time"

	"muster/provision/base/meter"
)

// Progress returns a function that reports a transfer: it is called with the number of
// bytes that are done and of all bytes, from any goroutine.
func (h *Host) Progress(what string) func(done, total int64) {
	name := h.step
	tell := meter.New(what, func(text string) { h.run.Report(Progress, name, h.Name, text) })
	return func(done, total int64) {
		h.run.progressed.Store(new(time.Now()))
		tell(done, total)
	}
}

// LastProgress returns when a transfer of any host in the run has last advanced; zero if none has.
func (h *Host) LastProgress() time.Time {
	if last := h.run.progressed.Load(); last != nil {
		return *last
	}
	return time.Time{}
}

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
