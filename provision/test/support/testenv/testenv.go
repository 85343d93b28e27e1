// Package testenv gives the tests of provision and cmd/muster the programs that they run, ports and signals.
package testenv

import (
	"flag"
	"runtime"
	"runtime/debug"
	"strconv"
	"testing"

	"muster/kvserver/test/support/tier"
)

// Need returns the path of a reference program. Without the program the test is skipped. In CI,
// which installs the program, the test fails.
func Need(t testing.TB, program string) string {
	t.Helper()
	return tier.Need(t, program)
}

// Slow skips the test with -short.
func Slow(t testing.TB) {
	t.Helper()
	tier.Slow(t)
}

// testsPerProcessor is more than one because tests of clusters mostly wait, for elections and restarts.
const testsPerProcessor = 3

// PrepareForClusters raises the default of -parallel, and collects garbage less often: simulated
// hosts allocate much. Call it in TestMain.
func PrepareForClusters() {
	debug.SetGCPercent(400)
	if err := flag.Set("test.parallel", strconv.Itoa(testsPerProcessor*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
}
