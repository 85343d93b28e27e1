package probe

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

func TestLossOnAnOpenPort(t *testing.T) {
	const trip = time.Millisecond
	clean := Trip{Median: trip, Worst: trip, Data: Delivered}
	lossy := func(percent int) Trip { return Trip{Median: trip, Worst: trip, LostPercent: percent} }
	for name, test := range map[string]struct {
		loses      func(handshake int64) bool
		data       Delivery
		want       Trip
		handshakes int64
	}{
		"no loss":                    {func(int64) bool { return false }, Delivered, clean, attempts},
		"one stray packet":           {func(n int64) bool { return n == 1 }, Delivered, clean, 1 + lossSample},
		"a fifth":                    {func(n int64) bool { return n%5 == 2 }, Delivered, lossy(20), 2 + lossSample},
		"a fifth after a good start": {func(n int64) bool { return n%5 == 1 && n > attempts }, Lost, lossy(20), attempts + lossSample},
		"all":                        {func(int64) bool { return true }, Lost, Trip{LostPercent: 100}, 1 + lossSample},
		"only large packets": {
			func(int64) bool { return false }, Lost,
			Trip{Median: trip, Worst: trip, Data: Lost, Error: "large packets are lost"}, attempts + lossSample,
		},
	} {
		var count atomic.Int64
		got := openPort{
			shake: func() handshake {
				if test.loses(count.Add(1)) {
					return handshake{took: time.Second, lost: true}
				}
				return handshake{took: trip}
			},
			deliver: func() Delivery { return test.data },
		}.measure()
		if got != test.want || count.Load() != test.handshakes {
			t.Errorf("%s: %+v after %d handshakes, want %+v after %d", name, got, count.Load(), test.want, test.handshakes)
		}
	}
}

func TestUnansweredHandshakeIsALossAndNoError(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	if h := shake(ctx, new(net.Dialer), "127.0.0.1:1"); !h.lost || h.err != nil {
		t.Errorf("%+v", h)
	}
}
