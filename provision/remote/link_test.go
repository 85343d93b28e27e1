package remote

import (
	"testing"
	"time"
)

func TestIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		sends    []time.Duration // milliseconds; all are used
		compress time.Duration
		slow     bool
	}{
		"a LAN":                      {[]time.Duration{5}, 15, false},
		"a LAN with a busy host":     {[]time.Duration{90, 60, 120, 20}, 15, false},
		"a LAN with a busy computer": {[]time.Duration{150}, 120, false},
		"20 Mbit/s":                  {[]time.Duration{210, 210, 210}, 15, true},
		"a modem":                    {[]time.Duration{500}, 400, true},
	} {
		tries := 0
		send := func() time.Duration { tries++; return c.sends[tries-1] * time.Millisecond }
		if got := isSlow(send, func() time.Duration { return c.compress * time.Millisecond }); got != c.slow || tries != len(c.sends) {
			t.Errorf("%s: slow is %t after %d tries", name, got, tries)
		}
	}
}
