package probe

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// A path on which something went wrong gets lossSample handshakes, and is lossy if leastLost of them lose a packet.
// The sample then shows a loss of 20 % in one direction in 99 of 100 runs, and one stray packet is not.
const lossSample, leastLost = 40, 3

// handshake is the opening of one TCP connection.
type handshake struct {
	took time.Duration
	// lost is set if a packet was lost. The kernel has counted that, so a busy processor does not look the same.
	lost bool
	err  error
}

// openPort is a port that has accepted a connection.
type openPort struct {
	shake   func() handshake
	deliver func() Delivery
}

func shake(ctx context.Context, dialer *net.Dialer, address string) handshake {
	begun := time.Now()
	conn, err := dialer.DialContext(ctx, "tcp", address)
	took := time.Since(begun)
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return handshake{lost: true}
	}
	if err != nil {
		return handshake{err: err}
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	return handshake{took: took, lost: hasRetransmitted(conn.(*net.TCPConn))}
}

// measure spends no time on the loss of a path that has lost nothing.
func (p openPort) measure() (t Trip) {
	var took []time.Duration
	for range attempts {
		h := p.shake()
		if h.err != nil {
			return Trip{Error: h.err.Error()}
		}
		if h.lost {
			break
		}
		took = append(took, h.took)
	}
	clean := len(took) == attempts
	if clean {
		t.Data = p.deliver()
	}
	if t.Data != Delivered {
		var sampled []time.Duration
		if t.LostPercent, sampled = p.sampleLoss(); !clean {
			took = append(took, sampled...)
		}
	}
	switch {
	case t.LostPercent > 0:
		t.Data = "" // a large message that fails on such a path says nothing about the MTU
	case !clean:
		t.Data = p.deliver()
	}
	if t.Data == Lost {
		t.Error = "large packets are lost"
	}
	if slices.Sort(took); len(took) > 0 {
		t.Median, t.Worst = took[len(took)/2], took[len(took)-1]
	}
	return t
}

// sampleLoss returns the value of Trip.LostPercent, and the times of the handshakes without a loss. They run at
// the same time, because each loss costs a second.
func (p openPort) sampleLoss() (percent int, took []time.Duration) {
	sample := make([]handshake, lossSample)
	var all sync.WaitGroup
	for i := range sample {
		all.Go(func() { sample[i] = p.shake() })
	}
	all.Wait()
	lost := 0
	for _, h := range sample {
		if h.lost {
			lost++
		} else if h.err == nil {
			took = append(took, h.took)
		}
	}
	if lost < leastLost {
		return 0, took
	}
	return 100 * lost / lossSample, took
}
