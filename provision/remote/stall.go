package remote

import (
	"context"
	"errors"
	"io"
	"time"

	"muster/provision/hint"
)

const (
	// stallLimit ends a transfer that makes no progress. A slow one may take any time.
	stallLimit = time.Minute
	// slowestDisk is in bytes per second.
	slowestDisk = 1 << 20
)

var errStalled = hint.Add(errors.New("the transfer makes no progress"), "check the network and the disks of the host, then run the same command again")

// watchdog ends a transfer without progress.
type watchdog struct {
	timer *time.Timer
	limit time.Duration
}

func (h *Host) watchTransfer(ctx context.Context) (_ context.Context, _ watchdog, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := watchdog{limit: h.Limit(h.stallLimit)}
	w.timer = time.AfterFunc(w.limit, func() { cancel(errStalled) })
	return ctx, w, func() {
		w.timer.Stop()
		cancel(nil)
	}
}

// allow gives the host time for work that shows no progress: to receive the 2 MB that SSH has sent ahead,
// and to check and flush a file of a size.
func (w watchdog) allow(size int64) {
	w.timer.Reset(3*w.limit + time.Duration(size/slowestDisk)*time.Second)
}

// reading takes each read for progress. At the end, size returns the size of the file.
func (w watchdog) reading(content io.Reader, size func() int64) io.Reader {
	return &countingReader{Reader: content, report: func(_ int64, ended bool) {
		if w.timer.Reset(w.limit); ended {
			w.allow(size())
		}
	}}
}

// countingReader calls report, unless nil, after each read.
type countingReader struct {
	io.Reader
	read   int64
	report func(read int64, ended bool)
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if c.read += int64(n); c.report != nil {
		c.report(c.read, err != nil)
	}
	return n, err
}
