package calendar

import (
	"testing"
	"time"
)

func TestMaxGap(t *testing.T) {
	for event, want := range map[string]time.Duration{
		"hourly": time.Hour, "*:0/15": time.Hour, "*-*-* *:30 UTC": time.Hour,
		"Daily Europe/Berlin": day, "03:00": day, "*-*-* 0/6:00": day, "*-*-*": day,
		"Sun": 7 * day, "Mon..Fri *:00": 7 * day, "*-*-31 *:00": 61 * day, "*-*~1": 61 * day,
		"Fri *-*-13": 0, "02-29": 0, "2026-*-* 03:00": 0, "@1234567": 0,
	} {
		if got := MaxGap(event); got != want {
			t.Errorf("MaxGap(%q) = %v, want %v", event, got, want)
		}
	}
}
