// Package writer writes during a test, to a store or through Kubernetes, and remembers what was acknowledged.
package writer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/wait"
)

// Put makes one write, with a timeout of its own. The context ends after the last write.
type Put func(ctx context.Context, name, value string) error

// Writes has values by their names.
type Writes map[string]string

// Check returns an error unless there are writes, and stored has each of them.
func (w Writes) Check(stored Writes) error {
	if len(w) == 0 {
		return errors.New("no write was acknowledged")
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(w)), func(name string) bool { return stored[name] == w[name] })
	if len(lost) == 0 {
		return nil
	}
	first := lost[0]
	return fmt.Errorf("%d of %d acknowledged writes are lost: %s has %q, not %q", len(lost), len(w), first, stored[first], w[first])
}

// Outage has the longest time without an acknowledged write, and the most writes that have failed in a row.
type Outage struct {
	Length   time.Duration
	Failures int
}

// Writer uses each name once, because the result of a failed write is unknown.
type Writer struct {
	t    testing.TB
	stop func()

	mu           sync.Mutex
	acknowledged Writes
	last         time.Time // of the newest acknowledgement
	failures     int       // since then
	lastFailure  error
	worst        Outage
}

// Start writes until Stop or the end of the test. Each Put has a goroutine, which pauses after each write.
func Start(t testing.TB, pause time.Duration, puts ...Put) *Writer {
	w := &Writer{t: t, acknowledged: Writes{}, last: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	stopping, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, put := range puts {
		running.Go(func() {
			for stopping.Err() == nil {
				_ = w.Write(ctx, put) // it counts as part of an outage
				<-time.After(pause)
			}
		})
	}
	w.stop = func() {
		stop()
		running.Wait()
		cancel()
	}
	t.Cleanup(w.stop)
	return w
}

// Stop waits for the writes that have begun. It may be called again.
func (w *Writer) Stop() { w.stop() }

// Write makes one further write. Its name has the time, and is valid for an object of Kubernetes.
func (w *Writer) Write(ctx context.Context, put Put) error {
	value := rand.Text()
	name := time.Now().Format("w150405.000-") + strings.ToLower(value[:10])
	err := put(ctx, name, value)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failures++
		w.lastFailure = err
		return err
	}
	w.worst = w.outage()
	w.acknowledged[name] = value
	w.last, w.failures = time.Now(), 0
	return nil
}

// Await waits until so many more writes are acknowledged.
func (w *Writer) Await(more int) {
	w.t.Helper()
	want := len(w.Acknowledged()) + more
	wait.NoError(w.t, "acknowledged writes", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acknowledged) < want {
			return errors.Join(fmt.Errorf("there are %d of %d", len(w.acknowledged), want), w.lastFailure)
		}
		return nil
	})
}

// Acknowledged returns the writes so far. Call it before the read that is compared with them.
func (w *Writer) Acknowledged() Writes {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.acknowledged)
}

// KeepOnly forgets the writes that a restore has given up.
func (w *Writer) KeepOnly(saved Writes) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged = maps.Clone(saved)
}

// TakeOutage returns the worst outage since its last call, including one that has not ended.
func (w *Writer) TakeOutage() Outage {
	w.mu.Lock()
	defer w.mu.Unlock()
	worst := w.outage()
	w.worst, w.failures = Outage{}, 0
	return worst
}

func (w *Writer) outage() Outage {
	return Outage{max(w.worst.Length, time.Since(w.last)), max(w.worst.Failures, w.failures)}
}
