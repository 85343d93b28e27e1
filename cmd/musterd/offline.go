package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver"
	"muster/kvserver/report"
)

// withProgress lets the commands that work on files log their progress, if muster asks for that.
func withProgress(ctx context.Context, environment []string, stderr io.Writer) context.Context {
	if !slices.Contains(environment, report.ProgressVariable+"=1") {
		return ctx
	}
	return kvserver.WithProgress(ctx, slog.New(slog.NewTextHandler(stderr, nil)))
}

// whileFree returns a context that ends when the disk of a directory has fewer bytes free.
func whileFree(ctx context.Context, dir string, bytes uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			if usage, err := vfs.Default.GetDiskUsage(dir); err == nil && usage.AvailBytes < bytes {
				cancel(fmt.Errorf("only %d MiB are left free in %s", usage.AvailBytes>>20, dir))
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
