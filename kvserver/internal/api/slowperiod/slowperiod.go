// Package slowperiod combines slow requests into periods, and logs the begin and the end of each.
package slowperiod

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"muster/kvserver/report"
)

const (
	// quiet is the time without a slow request that ends a period. It is longer than the default
	// timeout of a request, which is noted only when it has ended.
	quiet      = 10 * time.Second
	maxPeriods = 100
	maxAge     = 24 * time.Hour
)

// Request is a slow request that has just ended.
type Request struct {
	Began time.Time
	// Large says that its size explains its duration.
	Large bool
	// Fields describe it in the log.
	Fields []any
}

// Recorder is safe for concurrent use. Only Run logs, because the log may be on the slow disk.
type Recorder struct {
	explain func(began time.Time) (cause report.SlowCause, peer string)
	logger  *slog.Logger
	opened  chan struct{}

	mu    sync.Mutex
	ended []report.SlowPeriod
	open  *period
}

type reason struct {
	cause report.SlowCause
	peer  string
}

type period struct {
	report.SlowPeriod
	last, lastLarge time.Time // the ends of requests
	slowest         []any
	waited          map[reason]time.Duration
}

// New returns a recorder that asks explain what has held the member up since a time.
func New(explain func(began time.Time) (cause report.SlowCause, peer string), logger *slog.Logger) *Recorder {
	return &Recorder{explain: explain, logger: logger, opened: make(chan struct{}, 1)}
}

// Note adds a request. The cause of a period is the one for which its requests have waited longest.
func (r *Recorder) Note(request Request) {
	cause, peer := r.explain(request.Began)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = &period{SlowPeriod: report.SlowPeriod{Begin: request.Began}, waited: map[reason]time.Duration{}}
		r.opened <- struct{}{} // Run has emptied it before it ended the previous period
	}
	p := r.open
	p.last = time.Now()
	if request.Large {
		p.lastLarge = p.last
	}
	if cause == report.SlowUnknown && p.lastLarge.After(request.Began) {
		cause = report.SlowLargeRequest
	}
	took := p.last.Sub(request.Began)
	if p.Requests++; took > p.Longest {
		p.Longest, p.slowest = took, request.Fields
	}
	p.waited[reason{cause, peer}] += took
	if p.waited[reason{cause, peer}] >= p.waited[reason{p.Cause, p.Peer}] {
		p.Cause, p.Peer = cause, peer
	}
}

// Run logs and ends the periods. The last one ends with ctx.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case <-r.opened:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		p := *r.open
		r.mu.Unlock()
		r.log(report.SlowPeriodBegan, p)
		for p.End.IsZero() {
			select {
			case <-time.After(quiet - time.Since(p.last)):
				p = r.endAfter(quiet)
			case <-ctx.Done():
				p = r.endAfter(0)
			}
		}
		r.log(report.SlowPeriodEnded, p)
	}
}

// endAfter returns the open period, and ends it if its last request is that long ago.
func (r *Recorder) endAfter(silence time.Duration) period {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := *r.open
	if time.Since(p.last) >= silence {
		p.End, r.open = p.last, nil
		r.ended = append(r.ended[max(0, len(r.ended)+1-maxPeriods):], p.SlowPeriod)
	}
	return p
}

func (r *Recorder) log(message string, p period) {
	fields := []any{report.SlowKeyCause, string(p.Cause)}
	if p.Peer != "" {
		fields = append(fields, report.SlowKeyPeer, p.Peer)
	}
	fields = append(fields, report.SlowKeyBegin, p.Begin.Format(time.RFC3339Nano))
	if !p.End.IsZero() {
		fields = append(fields, report.SlowKeyEnd, p.End.Format(time.RFC3339Nano))
	}
	fields = append(fields, report.SlowKeyRequests, p.Requests, report.SlowKeyLongest, p.Longest.String())
	r.logger.Warn(message, append(fields, p.slowest...)...)
}

// Periods returns the latest periods of the last day, oldest first.
func (r *Recorder) Periods() []report.SlowPeriod {
	r.mu.Lock()
	defer r.mu.Unlock()
	periods := slices.DeleteFunc(slices.Clone(r.ended), func(p report.SlowPeriod) bool { return time.Since(p.End) > maxAge })
	if r.open != nil {
		periods = append(periods, r.open.SlowPeriod)
	}
	return periods[max(0, len(periods)-maxPeriods):]
}
