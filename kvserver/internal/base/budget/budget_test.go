package budget

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// fill builds responses of a size for a connection until one is refused, and lets that one wait.
func fill(t *testing.T, b *Budget, conn any, size int64) (built []*Hold) {
	for {
		h := b.Hold(conn)
		if !h.Grow(size) {
			go h.Wait(t.Context())
			synctest.Wait()
			return built
		}
		h.Built()
		h.Sending(int(size))
		built = append(built, h)
	}
}

func TestShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(256 * mib)
		if lists := len(fill(t, b, "apiserver", 4*mib)); lists*4 < (256-5)*7/8 {
			t.Errorf("one connection alone gets only %d MiB", lists*4)
		}
		if !b.Hold("apiserver").Grow(1_500_000) {
			t.Error("a get waits for the lists of its connection")
		}
		if b.HoldPart("apiserver").Grow(Free) {
			t.Error("a part of a list passes the queue of its connection")
		}
		if !b.Hold("other").Grow(20 * mib) {
			t.Error("a list waits for those of another connection")
		}
	})
}

func TestEventsDelayNoSmallRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(256 * mib)
		b.Charge("watchers", nil, 1000*mib)
		if gets := len(fill(t, b, "watchers", mib)); gets < 200 {
			t.Errorf("%d gets were built", gets)
		}
		if lists := len(fill(t, b, "other", 4*mib)); lists != 1 {
			t.Errorf("%d lists were built, want one at a time", lists)
		}
	})
}

func TestFullSharesDelayNoSmallReadOfANewClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(64 * mib)
		for _, frozen := range []string{"a", "b", "c", "d"} {
			fill(t, b, frozen, 1_500_000)
		}
		if !b.Hold("new").Grow(mib) {
			t.Error("a get waits for clients that do not read")
		}
	})
}

func TestConnectionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(64 * mib)
		first := b.Hold("a")
		first.Grow(100 * mib)
		canceled, cancel := context.WithCancel(t.Context())
		go b.HoldPart("b").Wait(canceled)
		synctest.Wait()
		order := ""
		for _, conn := range "aaabbc" {
			go func() {
				h := b.HoldPart(string(conn))
				if h.Wait(t.Context()) == nil && h.Grow(100*mib) {
					order += string(conn)
				}
				h.Release()
			}()
			synctest.Wait()
		}
		cancel()
		synctest.Wait()
		first.Release()
		synctest.Wait()
		if stats := b.Stats(); order != "bcabaa" || stats != (Stats{Size: 64 * mib}) || len(b.connections) > 0 {
			t.Errorf("the order is %s, and %+v is left", order, stats)
		}
	})
}

func TestWhoIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		own, others int // bytes a second for a response of 100 MiB, and for the rest of its connection
		lostAfter   time.Duration
	}{
		"frozen":                 {0, 0, patience},
		"too slow":               {mib, 0, patience},
		"reads other streams":    {0, 10 * mib, longestTransfer},
		"fast enough":            {4 * mib, 0, 0},
		"shares a fast link":     {mib, 10 * mib, 0},
		"shares a very slow one": {mib / 2, mib / 2, patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, began := New(mib), time.Now()
			response, rest := b.Hold("client"), b.Charge("client", "events", 1)
			response.Grow(100 * mib)
			response.Built()
			response.Sending(100 * mib)
			rest.Sending(math.MaxInt32 / 8)
			var lost atomic.Int64
			response.OnStall(func() { lost.Store(int64(time.Since(began))) })
			go b.HoldPart("other").Wait(t.Context())
			for sent := 0; sent < 100*mib && lost.Load() == 0; sent += c.own {
				if c.own > 0 {
					response.Sent(c.own)
				}
				if c.others > 0 {
					rest.Sent(c.others)
				}
				<-time.After(time.Second)
				synctest.Wait()
			}
			if got := time.Duration(lost.Load()); got != c.lostAfter {
				t.Errorf("%s: the response is lost after %v, want %v", name, got, c.lostAfter)
			}
		})
	}
}

func TestSharedMemoryCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100)
		b.Charge("a", "events", 80)
		b.Charge("b", "events", 80).Release()
		if used := b.Stats().Used; used != 80 {
			t.Errorf("%d bytes are used", used)
		}
		<-time.After(patience)
		b.Charge("b", nil, 30)
		if got, want := b.Stats(), (Stats{Size: 100, Used: 30, Stalled: 1}); got != want {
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
