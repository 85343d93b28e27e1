// Package progress logs how far a member is with loading its data. muster reads these lines, shows
// them, and keeps waiting for the member while they advance.
package progress

import (
	"context"
	"log/slog"
	"time"
)

// interval is the time between two lines. Quick work has none.
const interval = 2 * time.Second

// Meter logs the progress of one activity. It is for one goroutine. A nil Meter logs nothing.
type Meter struct {
	logger      *slog.Logger
	activity    string
	done, total int64
	logged      time.Time
}

// New begins an activity of about total bytes.
func New(logger *slog.Logger, activity string, total int64) *Meter {
	return &Meter{logger: logger, activity: activity, total: total, logged: time.Now()}
}

type loggerKey struct{}

// WithLogger returns a context in which Begin logs.
func WithLogger(ctx context.Context, logger *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, logger)
}

// Begin is New with the logger of the context, or nil if it has none.
func Begin(ctx context.Context, activity string, total int64) *Meter {
	if logger, _ := ctx.Value(loggerKey{}).(*slog.Logger); logger != nil {
		return New(logger, activity, total)
	}
	return nil
}

// Add counts bytes that are done.
func (m *Meter) Add(bytes int64) {
	if m == nil || bytes == 0 {
		return
	}
	if m.done += bytes; time.Since(m.logged) >= interval {
		m.logged = time.Now()
		m.logger.Info(m.activity, "done-bytes", m.done, "total-bytes", m.total)
	}
}

// Write is Add for the length of p.
func (m *Meter) Write(p []byte) (int, error) {
	m.Add(int64(len(p)))
	return len(p), nil
}
