package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"muster/kvserver/hint"
)

// ErrStalled is wrapped by the error of work that a Watchdog has abandoned.
var ErrStalled = errors.New("no progress")

// LongestPause times Watchdog.Pause is the most that a Watchdog allows. The producer of an object gets
// that time at once: a snapshot reads the whole database before its first byte.
const LongestPause = 30

// Watchdog abandons work in which no byte moves to or from a store. It is for one goroutine.
type Watchdog struct {
	// Pause is how long work may make no progress. A store that has needed longer gets more.
	Pause  time.Duration
	needed time.Duration
}

// Run calls work. If that stalls, Run ends its context and calls stalled from another goroutine,
// because the work may be unable to return.
func (w *Watchdog) Run(ctx context.Context, stalled func(error), work func(context.Context) error) error {
	limit, a := max(w.Pause, w.needed), &activity{outer: activityOf(ctx), last: time.Now()}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, activityKey{}, a))
	var watching sync.WaitGroup
	watching.Go(func() {
		for left := limit; left > 0; left = limit - a.pause() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(left):
			}
		}
		err := hint.Add(fmt.Errorf("%w for %v", ErrStalled, limit.Round(time.Millisecond)),
			"check the backup location, the network to it, and the disk of the member")
		cancel(err)
		stalled(err)
	})
	err := work(ctx)
	cancel(nil)
	watching.Wait()
	w.needed = min(max(2*a.longestPause(), limit-limit/8), LongestPause*w.Pause)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrStalled) {
		return cause
	}
	return err
}

// activity records the progress of watched work. It is nil for other work.
type activity struct {
	outer *activity

	mu        sync.Mutex
	last      time.Time
	longest   time.Duration
	producers int
}

type activityKey struct{}

func activityOf(ctx context.Context) *activity {
	a, _ := ctx.Value(activityKey{}).(*activity)
	return a
}

// advance records progress, and a change in the number of producers that a store waits for.
func (a *activity) advance(producers int) {
	for ; a != nil; a = a.outer {
		pause := a.pause()
		a.mu.Lock()
		a.last, a.longest, a.producers = time.Now(), max(a.longest, pause), a.producers+producers
		a.mu.Unlock()
	}
}

func (a *activity) pause() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.producers > 0 {
		return time.Since(a.last) / LongestPause
	}
	return time.Since(a.last)
}

func (a *activity) longestPause() time.Duration {
	pause := a.pause()
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(a.longest, pause)
}

// produced is the content of an object that is being written.
type produced struct {
	io.Reader
	activity *activity
}

func (p produced) Read(to []byte) (int, error) {
	p.activity.advance(1)
	defer p.activity.advance(-1)
	return p.Reader.Read(to)
}

// watchedTransport records the bytes of requests and answers as progress.
type watchedTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t watchedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	a := activityOf(request.Context())
	if request.Body != nil {
		request = request.Clone(request.Context())
		request.Body = watchedBody{request.Body, a}
	}
	response, err := t.RoundTripper.RoundTrip(request)
	if err == nil {
		date, _ := http.ParseTime(response.Header.Get("Date")) // zero if it has none
		noteTime(request.Context(), date)
	}
	if err == nil {
		a.advance(0)
		response.Body = watchedBody{response.Body, a}
	}
	return response, err
}

type watchedBody struct {
	io.ReadCloser
	activity *activity
}

func (b watchedBody) Read(to []byte) (int, error) {
	defer b.activity.advance(0)
	return b.ReadCloser.Read(to)
}
