package liveness

import (
	"testing"
	"time"
)

func TestStalledMachineUsesNoTime(t *testing.T) {
	disk := make(chan error)
	clock := startClock(func() error { return <-disk })
	ctx, cancel := clock.WithTimeout(t.Context(), 3*longestStep)
	defer cancel()
	select {
	case <-ctx.Done():
	case <-time.After(6 * longestStep):
	}
	disk <- nil
	disk <- nil // the first step is counted now
	if ctx.Err() != nil || clock.Now() > 2*longestStep {
		t.Errorf("two steps count %v, and the context has %v", clock.Now(), ctx.Err())
	}
	close(disk)
	<-ctx.Done()
	if err := clock.Stop(); err != nil {
		t.Error(err)
	}
}

func TestBusyProcessorsSlowTheClock(t *testing.T) {
	for now, want := range map[usage]float64{{10, 10}: 1, {20, 30}: 1, {20, 120}: 0.25, {5, 5}: 1} {
		if got := now.speedSince(usage{10, 10}); got != want {
			t.Errorf("%+v: speed %v, want %v", now, got, want)
		}
	}
}
