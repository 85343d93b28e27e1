package budget

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/tier"
)

const (
	simulatedBudget = 64 * mib
	largestResponse = 80 * mib
	linkTick        = 100 * time.Millisecond
)

// link is a connection in simulated time. It divides its speed among its responses, as HTTP/2 does.
type link struct {
	budget *Budget
	speed  int // bytes a second
	isJSON bool

	mu        sync.Mutex
	responses []*unsent
	building  int // bytes
	lost      int
}

type unsent struct {
	hold    *Hold
	bytes   int
	isEvent bool
	ended   chan struct{}
}

func (l *link) run(ctx context.Context) {
	for pause(ctx, linkTick) {
		l.mu.Lock()
		slices.SortFunc(l.responses, func(x, y *unsent) int { return x.bytes - y.bytes })
		left := l.speed / int(time.Second/linkTick)
		for i, r := range l.responses {
			if part := min(r.bytes, left/(len(l.responses)-i)); part > 0 {
				r.bytes, left = r.bytes-part, left-part
				r.hold.Sent(part)
			}
		}
		l.sweep()
		l.mu.Unlock()
	}
}

func (l *link) sweep() {
	l.responses = slices.DeleteFunc(l.responses, func(r *unsent) bool {
		if r.bytes == 0 {
			close(r.ended)
		}
		return r.bytes == 0
	})
}

// send waits until the response has arrived, or is lost.
func (l *link) send(ctx context.Context, r *unsent) {
	r.ended = make(chan struct{})
	l.mu.Lock()
	r.hold.Sending(r.bytes)
	r.hold.OnStall(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		r.bytes = 0
		l.lost++
		l.sweep()
	})
	l.responses = append(l.responses, r)
	l.mu.Unlock()
	select {
	case <-r.ended:
	case <-ctx.Done():
	}
}

// hold lets all JSON clients reach the server on one connection, as the gateway does.
func (l *link) hold(ctx context.Context) (*Hold, *Receiver) {
	if !l.isJSON {
		return l.budget.Hold(l), nil
	}
	ctx, receiver := l.budget.Receive(ctx, l)
	sent, _ := metadata.FromOutgoingContext(ctx)
	return l.budget.HoldFor(metadata.NewIncomingContext(ctx, sent)), receiver
}

// read builds a response in steps, sends it, and returns how long it has waited for the budget.
func (l *link) read(ctx context.Context, size int) (waited time.Duration) {
	h, receiver := l.hold(ctx)
	defer h.Release()
	for built := 0; built < size; {
		step := min(size-built, max(Free, built))
		if h.Grow(int64(step)) {
			built += step
			l.count(step)
			pause(ctx, time.Duration(step)) // a gigabyte a second
			continue
		}
		l.count(-built)
		began := time.Now()
		err := h.Wait(ctx)
		if built, waited = 0, waited+time.Since(began); err != nil {
			return waited
		}
	}
	if h.Built(); h.PassOn() {
		h = receiver.Take()
	}
	l.count(-size)
	l.send(ctx, &unsent{hold: h, bytes: size})
	return waited
}

func (l *link) watch(ctx context.Context, size int) {
	for ctx.Err() == nil {
		h := l.budget.Charge(l, new(int), int64(2*size))
		l.send(ctx, &unsent{hold: h, bytes: size, isEvent: true})
		h.Release()
		pause(ctx, time.Second)
	}
}

func (l *link) count(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.building += bytes
}

func (l *link) memoryOfReads() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	sum := l.building
	for _, r := range l.responses {
		if !r.isEvent {
			sum += r.bytes
		}
	}
	return sum
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// anySize is as often between 64 and 128 KiB as between 8 and 16 MiB.
func anySize(random *rand.Rand, most int) int {
	return int(Free * math.Pow(float64(most)/Free, random.Float64()))
}

// overtimeOfTick is linkTick if the large response of the last turn is late only because it shares a connection
// that could carry it in time. It is not taken from such a client, so the other large reads wait longer.
func overtimeOfTick(b *Budget) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.classes[large].excess
	if h == nil || h.transfer.size == 0 || time.Since(h.transfer.began) < longestTransfer {
		return 0
	}
	if l, _ := h.conn.key.(*link); h.transfer.size > int64(l.speed)*int64(longestTransfer/time.Second) {
		return 0
	}
	return linkTick
}

// The same limits hold whether the other connections ask for 5 responses each or for 300.
func TestQuickConnectionsBesideOthers(t *testing.T) {
	random := randomtest.New(t)
	for range tier.Sample(6) {
		seed := random.Uint64()
		for _, requests := range []int{5, 300} {
			synctest.Test(t, func(t *testing.T) { simulate(t, rand.New(rand.NewPCG(seed, 0)), requests) })
		}
	}
}

func simulate(t *testing.T, random *rand.Rand, requests int) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	b := New(simulatedBudget)
	var links []*link
	connect := func(speed int) *link {
		l := &link{budget: b, speed: speed}
		links = append(links, l)
		clients.Go(func() { l.run(ctx) })
		return l
	}
	const reading = 20 * mib // fast enough for the largest response, even among 300
	speeds := []int{0, 20 << 10, mib, reading}
	others := 1 + random.IntN(4)
	for range others {
		l, most := connect(speeds[random.IntN(len(speeds))]), anySize(random, largestResponse)
		l.isJSON = random.IntN(3) == 0
		for range requests {
			size, delay := anySize(random, most), time.Duration(random.IntN(20))*time.Second
			if isWatcher := random.IntN(4) == 0; isWatcher {
				clients.Go(func() { l.watch(ctx, min(size, 2*mib)) })
			} else {
				clients.Go(func() { pause(ctx, delay); l.read(ctx, size) })
			}
		}
	}
	// A large read can wait for one response of each other connection, and a small one only for small ones to be built.
	var overtime atomic.Int64
	for most, limit := range map[int]time.Duration{mib: time.Second, largestResponse: time.Duration(others) * (patience + longestTransfer)} {
		l, sizes := connect(1000*mib), rand.New(rand.NewPCG(uint64(most), uint64(others)))
		clients.Go(func() {
			for pause(ctx, time.Second) {
				size := anySize(sizes, most)
				before := overtime.Load()
				waited := l.read(ctx, size)
				if most == largestResponse {
					waited -= time.Duration(overtime.Load() - before)
				}
				if waited > limit {
					t.Errorf("beside %d times %d requests, a read of %d bytes has waited for %v", others, requests, size, waited)
				}
			}
		})
	}
	for end := time.Now().Add(4 * time.Minute); time.Now().Before(end); pause(ctx, linkTick) {
		synctest.Wait()
		overtime.Add(int64(overtimeOfTick(b)))
		memory := 0
		for _, l := range links {
			memory += l.memoryOfReads()
		}
		if memory > simulatedBudget+largestResponse {
			t.Errorf("the reads take %d MiB", memory/mib)
			break
		}
	}
	cancel()
	clients.Wait()
	synctest.Wait()
	for _, l := range links {
		if l.speed >= reading && l.lost > 0 {
			t.Errorf("a connection that reads %d MiB a second has lost %d responses", l.speed/mib, l.lost)
		}
	}
	if stats := b.Stats(); stats.Used != 0 || stats.Waiting != 0 || b.shared != 0 || b.charged != 0 || len(b.connections) > 0 {
		t.Errorf("at the end: %+v, %d bytes in shares, %d charged, %d connections", stats, b.shared, b.charged, len(b.connections))
	}
}
