// Package tier decides which tests of the server run: with -short, and in CI.
package tier

import (
	"os"
	"testing"
)

// Slow skips a test with -short. Helpers that start members or other programs call it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// Missing skips a test that lacks a reference program. In CI the test fails.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
