package budget

import (
	"context"
	"math"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// size leaves 100 bytes beside the reserve.
const size = 114

func TestSmallResponsesHaveAReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(64 << 20)
		for h := b.Hold(); h.Grow(3 << 20); h = b.Hold() {
			h.Built()
		}
		go b.Hold().Wait(t.Context())
		synctest.Wait()
		small := 0
		for ; b.Hold().Grow(1 << 20); small++ {
		}
		if stats := b.Stats(); small < 8 || stats.Used > stats.Size+3<<20 || stats.Waiting != 1 {
			t.Errorf("%d small responses have passed the queue: %+v", small, stats)
		}
	})
}

func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(size)
		expect := func(used, waiting, stalled int64) {
			t.Helper()
			synctest.Wait()
			if got, want := b.Stats(), (Stats{size, used, waiting, stalled}); got != want {
				t.Fatalf("%+v, want %+v", got, want)
			}
		}
		first, second, third := b.Hold(), b.Hold(), b.Hold()
		if !first.Grow(50) || !second.Grow(50) || !first.Grow(500) || second.Grow(1) {
			t.Fatal("exactly one response must be able to exceed the budget")
		}
		ctx, cancel := context.WithCancel(t.Context())
		go b.Hold().Wait(ctx)
		expect(600, 1, 0)
		go second.Wait(t.Context())
		expect(550, 2, 0)
		go third.Wait(t.Context())
		cancel()
		first.Built()
		dropped := make(chan struct{})
		first.OnStall(func() { close(dropped) })
		first.Sending(550)
		for range 3 { // a client that will end in time keeps the rest of its share
			first.Sent(120)
			<-time.After(patience / 2)
		}
		expect(190, 2, 0)
		<-dropped
		expect(0, 1, 1)
		if b.Hold().Grow(30) || !second.Grow(60) {
			t.Fatal("the queue was overtaken")
		}
		second.Built()
		expect(60, 0, 1)
		for _, h := range []*Hold{first, second, third} {
			h.Release()
		}
		expect(0, 0, 1)
	})
}

func TestNobodyWaitsLongForASlowClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(size)
		slow := b.Hold()
		slow.Grow(1000)
		slow.Built()
		slow.Sending(1000)
		go b.Hold().Wait(t.Context())
		synctest.Wait()
		if !b.Hold().Grow(20) {
			t.Error("a modest response has to wait")
		}
		for range 12 {
			slow.Sent(1)
			<-time.After(patience / 10)
		}
		if got, want := b.Stats(), (Stats{Size: size, Used: 20, Stalled: 1}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

func TestSharedMemoryCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(size)
		b.Charge("events", 80)
		b.Charge("events", 80).Release()
		if used := b.Stats().Used; used != 80 {
			t.Errorf("%d bytes are used", used)
		}
		<-time.After(patience)
		b.Charge(nil, 30)
		if got, want := b.Stats(), (Stats{Size: size, Used: 30, Stalled: 1}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

func TestCgroupLimit(t *testing.T) {
	for name, c := range map[string]struct {
		groups string
		files  map[string]string
		want   int64
	}{
		"none":           {"", nil, math.MaxInt64},
		"unlimited":      {"0::/a\n", map[string]string{"a/memory.max": "max"}, math.MaxInt64},
		"of a parent":    {"0::/a/b\n", map[string]string{"a/b/memory.max": "9", "a/memory.max": "7"}, 7},
		"throttled":      {"0::/\n", map[string]string{"memory.max": "9", "memory.high": "8"}, 8},
		"version 1":      {"5:cpu:/\n4:memory:/a\n0::/\n", map[string]string{"memory/a/memory.limit_in_bytes": "6"}, 6},
		"in a container": {"4:memory:/docker/a\n", map[string]string{"memory/memory.limit_in_bytes": "5"}, 5},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := cgroupLimit(root); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
