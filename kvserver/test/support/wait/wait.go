// Package wait lets tests wait for a condition with a deadline.
package wait

import (
	"errors"
	"testing"
	"time"
)

// Patience is how long anything may take on a busy machine.
const Patience = time.Minute

var errFalse = errors.New("the condition is false")

// Eventually polls until the condition holds, and fails the test after Patience.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	NoError(t, what, func() error {
		if holds() {
			return nil
		}
		return errFalse
	})
}

// NoError is Eventually for an attempt that returns an error. A failure shows the last one.
func NoError(t testing.TB, what string, try func() error) {
	t.Helper()
	began := time.Now()
	for err := try(); err != nil; err = try() {
		waited := time.Since(began)
		if waited > Patience {
			t.Fatalf("waited %v for %s: %v", Patience, what, err)
		}
		<-time.After(min(5*time.Millisecond+waited/50, 100*time.Millisecond))
	}
}

// Background runs a function in a goroutine. The channel is closed when it has returned.
func Background(run func()) <-chan struct{} {
	done := make(chan struct{})
	go func() { run(); close(done) }()
	return done
}

// Closed waits until a channel is closed, and fails the test after Patience.
func Closed(t testing.TB, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(Patience):
		t.Fatalf("waited %v for %s", Patience, what)
	}
}

// ClosesSoon reports whether a channel is closed within a tenth of a second. It is for
// operations that must not return yet.
func ClosesSoon(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-time.After(100 * time.Millisecond):
		return false
	}
}
