package disk

import (
	"context"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// WhileFree returns a context that ends when the disk of a directory has fewer bytes free.
func WhileFree(ctx context.Context, dir string, bytes uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	check := func() {
		if usage, err := vfs.Default.GetDiskUsage(dir); err == nil && usage.AvailBytes < bytes {
			cancel(fmt.Errorf("only %d MiB are left free in %s", usage.AvailBytes>>20, dir))
		}
	}
	check()
	go func() {
		for ticks := time.Tick(50 * time.Millisecond); bytes > 0 && ctx.Err() == nil; <-ticks {
			check()
		}
	}()
	return ctx, func() { cancel(nil) }
}
