package salvage

import (
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/kvserver/internal/replica"
)

func TestCopySparesTheDisk(t *testing.T) {
	dir, logger := filepath.Join(t.TempDir(), "data"), slog.New(slog.DiscardHandler)
	server, client := start(t, dir, "")
	for range 66 { // more than one segment of the log
		_, err := client.Put(t.Context(), "large", strings.Repeat("x", 1<<20))
		check(t, err)
	}
	check(t, server.Close())
	before := sumOf(t, dir)
	copied, err := replica.OpenStopped(t.Context(), dir, dir+workSuffix, logger)
	check(t, err)
	segments, _ := filepath.Glob(filepath.Join(dir, "log", "*.wal"))
	if len(segments) != 2 {
		t.Fatalf("the log has the segments %q", segments)
	}
	for i, name := range segments {
		original, err := os.Stat(name)
		check(t, err)
		twin, err := os.Stat(filepath.Join(dir+workSuffix, "log", filepath.Base(name)))
		check(t, err)
		if sealed := i == 0; os.SameFile(original, twin) != sealed {
			t.Errorf("%s is sealed: %t, but linked: %t", name, sealed, !sealed)
		}
	}
	_, err = copied.Replay(t.Context())
	check(t, err)
	check(t, copied.Close())
	if sumOf(t, dir) != before {
		t.Error("the data directory has changed")
	}
	err = Stream(t.Context(), Options{Dir: dir, Logger: logger, KeepFree: math.MaxUint64}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "are left free") {
		t.Errorf("without enough space: %v", err)
	}
}
