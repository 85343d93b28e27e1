package remote

import (
	"testing"
	"time"
)

func TestIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		sends    []int // milliseconds; all are used
		compress int
		slow     bool
	}{
		"a LAN":                      {[]int{5}, 15, false},
		"a LAN with a busy host":     {[]int{90, 60, 120, 20}, 15, false},
		"a LAN with a busy computer": {[]int{150}, 120, false},
		"20 Mbit/s":                  {[]int{210, 210, 210}, 15, true},
		"a modem":                    {[]int{500}, 400, true},
	} {
		tries := 0
		send := func() time.Duration { tries++; return time.Duration(c.sends[tries-1]) * time.Millisecond }
		if got := isSlow(send, func() time.Duration { return time.Duration(c.compress) * time.Millisecond }); got != c.slow || tries != len(c.sends) {
			t.Errorf("%s: slow is %t after %d tries", name, got, tries)
		}
	}
}
