package actual

import (
	"testing"
	"time"
)

func TestClockWithoutNanoseconds(t *testing.T) {
	now := time.Unix(1_800_000_000, 900_000_000)
	for _, clock := range []string{"@clock\n1800000000\n", "@clock\n1800000000%N\n"} {
		f, err := parseText(clock+clock, now, now)
		if err != nil || f.ClockOffset.Abs() > f.ClockError {
			t.Errorf("%q: a correct clock is off by %v, within %v: %v", clock, f.ClockOffset, f.ClockError, err)
		}
	}
}
