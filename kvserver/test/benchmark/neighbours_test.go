package main

import (
	"errors"
	"path/filepath"
	"testing"

	"muster/kvserver/test/benchmark/neighbours"
)

// The timeouts are long enough for a busy machine. The benchmark has the default ones, and more keys.
func TestQuietClientBesideNoisyOnes(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, dir := t.Context(), t.TempDir()
	cert, key, err := saveIdentity(dir)
	must(err)
	musterd := kind{name: "musterd", binary: filepath.Join(dir, "musterd"), quota: 1 << 30}
	musterd.flags = append(mutualTLS(cert, key), "--election-timeout=10000", "--response-budget-bytes=1000000")
	must(compile(ctx, musterd.binary, "../../..", "./cmd/musterd"))
	c, err := startCluster(ctx, dir, musterd, 3)
	must(err)
	defer func() { must(c.stop()) }()
	quiet, err := connect(c.endpoints()...)
	must(err)
	defer quiet.Close()
	loud, err := connect(c.endpoints()...)
	must(err)
	defer loud.Close()
	all, err := neighbours.Prepare(ctx, loud, 20_000)
	must(err)
	for _, noisy := range all {
		t.Run(noisy.Name, func(t *testing.T) {
			if noisy.Before != nil {
				if err := noisy.Before(ctx); err != nil {
					t.Fatal(err)
				}
			}
			seen, err := neighbours.Quiet(ctx, quiet, 15, func() error { return noisy.Run(ctx) })
			if err := errors.Join(append(seen.Errors, err)...); err != nil {
				t.Error(err)
			}
		})
	}
}
