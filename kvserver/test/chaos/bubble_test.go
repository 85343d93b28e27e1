//go:build simulation

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"testing"
	"testing/synctest"
	_ "unsafe" // for go:linkname

	"muster/kvserver/test/chaos/nosockets"
)

var (
	seedFlag = flag.Uint64("seed", 1, "seed of the faults and the requests")
	dirFlag  = flag.String("dir", "", "directory for data and logs")
)

// knownReasons is less than the length of the runtime's tables, and includes the mutexes.
const knownReasons = 30

//go:linkname waitReasons runtime.waitReasonStrings
var waitReasons [knownReasons]string

//go:linkname countsAsIdle runtime.isIdleInSynctest
var countsAsIdle [knownReasons]bool

// letTimePassAtMutexes changes a table of Go's runtime. synctest stops the clock while a goroutine waits
// for a mutex, and Pebble, raft and TLS hold theirs during simulated syncs and writes.
func letTimePassAtMutexes() error {
	for _, reason := range []string{"sync.Mutex.Lock", "sync.RWMutex.Lock", "sync.RWMutex.RLock"} {
		i := slices.Index(waitReasons[:], reason)
		if i < 0 {
			return fmt.Errorf("this release of Go lacks the wait reason %s: compare runtime/runtime2.go with knownReasons", reason)
		}
		countsAsIdle[i] = true
	}
	return nil
}

// inBubble runs a simulation and ends the process, because synctest would wait for the goroutines of killed members.
func inBubble(t *testing.T, run func(context.Context) error) {
	if err := errors.Join(letTimePassAtMutexes(), nosockets.Forbid()); err != nil {
		t.Fatal(err)
	}
	result := make(chan error)
	go synctest.Test(t, func(t *testing.T) {
		result <- run(t.Context())
		<-result // the clock stands still from here on
	})
	err := <-result
	pprof.StopCPUProfile()
	switch {
	case err == nil:
		os.Exit(0)
	case errors.Is(err, errViolated):
		os.Exit(violatedCode)
	}
	fmt.Println("error:", err)
	os.Exit(1)
}
