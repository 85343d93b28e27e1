package lab

import (
	"flag"
	"path/filepath"
	"testing"
	"time"
)

var gib = flag.Int("lab.gib", 0, "size of the store in TestTimeToRecover, in GiB")

// TestTimeToRecover times what an operator runs on a large cluster. The times are reported, not enforced.
func TestTimeToRecover(t *testing.T) {
	if *gib == 0 {
		t.Skip("make bench-size runs it")
	}
	l, _ := withBucket(t, 3)
	l.inventoryOf(3, map[string]any{"quota-backend-bytes": *gib << 31})
	l.do("apply", "--yes")
	l.fillWithPods(*gib << 30)
	filled, file := time.Now(), filepath.Join(l.state, "large.db")
	l.archived(filled)
	want := l.countPods()
	for _, c := range []struct {
		name string
		args []string
	}{
		{"status", []string{"status"}},
		{"backup", []string{"backup", file}},
		{"restore FILE", []string{"restore", file, "--yes-lose-writes", "lab"}},
		{"restore --at", []string{"restore", "--at", filled.Format(time.RFC3339Nano), "--yes-lose-writes", "lab"}},
	} {
		began := time.Now()
		if _, err := l.muster(30*time.Minute, c.args...); err != nil {
			t.Fatal(err)
		}
		t.Logf("%d GiB: muster %s: %.1f s", *gib, c.name, time.Since(began).Seconds())
		if got := l.countPods(); got != want {
			t.Fatalf("after %s there are %d Pods, want %d", c.name, got, want)
		}
	}
}
