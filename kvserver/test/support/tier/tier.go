// Package tier decides which tests run: with -short, and in CI.
package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Slow skips a test with -short. Helpers that start members or other programs call it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// Sample returns the number of seeds or cases that a test tries: all, or a tenth of them with -short.
func Sample[N ~int | ~uint64](all N) N {
	if testing.Short() {
		return max(1, all/10)
	}
	return all
}

// Stride returns the step of a loop over all cases: 1, or with -short a prime, which meets each kind of case in turn.
func Stride() int {
	if testing.Short() {
		return 7
	}
	return 1
}

// Missing skips a test that lacks a program, a right or a feature of the kernel. In CI the test fails.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Need returns the path of a reference program that make setup installs; see Missing.
func Need(t testing.TB, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		Missing(t, "%v; make setup installs it", err)
	}
	return path
}
