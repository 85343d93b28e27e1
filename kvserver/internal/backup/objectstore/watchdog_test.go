package objectstore

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// The clock of this test is simulated.
func TestWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Watchdog{Pause: 10 * time.Second}
		stalls := func(steps int, pause time.Duration, producers int) (told bool) {
			err := w.Run(t.Context(), func(error) { told = true }, func(ctx context.Context) error {
				activityOf(ctx).advance(producers)
				for range steps {
					select {
					case <-ctx.Done():
						return ctx.Err()
					case <-time.After(pause):
						activityOf(ctx).advance(0)
					}
				}
				return nil
			})
			if errors.Is(err, ErrStalled) != told {
				t.Errorf("%v, told: %t", err, told)
			}
			return told
		}
		if stalls(1000, 4*time.Second, 0) || stalls(1, time.Minute, 1) {
			t.Error("slow work is abandoned")
		}
		if !stalls(1, 15*time.Second, 0) || stalls(1, 15*time.Second, 0) || stalls(1, 15*time.Second, 0) {
			t.Error("a slow store is not abandoned exactly once")
		}
		if !stalls(1, time.Hour, 1) {
			t.Error("a producer may hang")
		}
	})
}

// A named pipe without a writer hangs like a file on a server that is away.
func TestHangingDirectoryIsAbandoned(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	check(t, syscall.Mkfifo(pipe, 0o600))
	store := OpenDirectory(filepath.Dir(pipe), "")
	mustStall := func() {
		t.Helper()
		w := Watchdog{Pause: 50 * time.Millisecond}
		err := w.Run(t.Context(), func(error) {}, func(ctx context.Context) error {
			content, err := store.Get(ctx, "pipe")
			if err == nil {
				_, err = io.ReadAll(content)
			}
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%v, want %v", err, ErrUnavailable)
			}
			return err
		})
		if !errors.Is(err, ErrStalled) {
			t.Errorf("%v, want %v", err, ErrStalled)
		}
	}
	mustStall() // in open
	writer, err := os.OpenFile(pipe, os.O_RDWR, 0)
	check(t, err)
	defer writer.Close()
	mustStall() // in read
}
