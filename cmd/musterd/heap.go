package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"muster/kvserver"
)

const (
	// heapGrowth is by how much the heap may grow between two garbage collections. Go's default, as
	// much as is in use, doubles the memory of a member. Most of that memory is in caches without
	// pointers, so that collections remain cheap.
	heapGrowth = 16 << 20
	// Small heaps grow as usual, and large ones by at least a half.
	mostGrowth, leastGrowth = 100, 50 // %

	heapInterval = time.Second
)

// tuneCollector configures the garbage collector, except for the settings of the environment.
func tuneCollector(ctx context.Context, environment []string) {
	isSet := func(name string) bool {
		return slices.ContainsFunc(environment, func(variable string) bool { return strings.HasPrefix(variable, name+"=") })
	}
	if !isSet("GOGC") {
		go limitHeap(ctx)
	}
	if !isSet("GOMEMLIMIT") {
		// The garbage of large responses must not get the member killed. The last quarter is for the
		// program, socket buffers and unwritten pages.
		debug.SetMemoryLimit(kvserver.MemoryLimit() / 4 * 3)
	}
}

// limitHeap adapts GOGC to the size of the heap until ctx ends.
func limitHeap(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	tick := time.NewTicker(heapInterval)
	defer tick.Stop()
	for now := mostGrowth; ; {
		metrics.Read(live)
		if percent := growthPercent(live[0].Value.Uint64()); percent != now {
			now = percent
			debug.SetGCPercent(now)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// growthPercent is GOGC for a heap of which live bytes are in use. Steps of 5 avoid changes that have
// no effect.
func growthPercent(live uint64) int {
	percent := int(heapGrowth * 100 / max(live, 1))
	return min(max(percent/5*5, leastGrowth), mostGrowth)
}
