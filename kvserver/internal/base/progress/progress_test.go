package progress

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The tests of provision/internal/step/service read the same lines.
func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		Begin(t.Context(), "without a logger", 100).Add(1)
		m := Begin(WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil))), "restoring the snapshot", 100)
		for _, bytes := range []int64{10, 10, 10, 0, 0, 0} {
			m.Add(bytes)
			<-time.After(interval / 2)
		}
		_, line, _ := strings.Cut(log.String(), " msg=")
		if want := `"restoring the snapshot" done-bytes=30 total-bytes=100` + "\n"; line != want {
			t.Errorf("the log is %q, want one line with %q", &log, want)
		}
	})
}
