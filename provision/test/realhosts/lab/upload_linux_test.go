package lab

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision/internal/host/hostdata"
)

// TestUploadSpeed times the first apply and the upload of a large snapshot, beside the last release. The ratios are
// reported, not enforced. On the wide link, round trips and windows count instead of bytes.
func TestUploadSpeed(t *testing.T) {
	if *released == "" {
		t.Skip("make bench-upload runs it")
	}
	const upload = "upload of 500 MiB"
	snapshot := filepath.Join(t.TempDir(), "pods.db")
	if !t.Run("snapshot", func(t *testing.T) {
		h := up(t, 1)
		h.must(5*time.Minute, filepath.Join(*released, "muster"), "apply", "--yes", "-f", h.inventory)
		h.savePods(snapshot, 500<<20)
		t.Log("bytes: ", h.workstation.Must(`wc -c <"$1"`, snapshot))
	}) {
		return
	}
	type cell struct{ link, tool, what string }
	times := map[cell][]time.Duration{}
	links, bitsPerSecond := []string{"local", "far", "wide"}, map[string]float64{"far": 20e6, "wide": 1e9}
	tools, dirs := []string{"released", "muster"}, map[string]string{"released": *released, "muster": *programs}
	for range *rounds {
		for _, link := range links {
			for _, tool := range tools {
				t.Run(link+"-"+tool, func(t *testing.T) {
					h, muster := up(t, 3), filepath.Join(dirs[tool], "muster")
					if rate := bitsPerSecond[link]; rate > 0 {
						h.moveAway(100*time.Millisecond, rate)
					}
					record := func(what string, took time.Duration) {
						times[cell{link, tool, what}] = append(times[cell{link, tool, what}], took)
						load, _ := os.ReadFile("/proc/loadavg")
						t.Logf("%s: %.2fs, load %.4s", what, took.Seconds(), load)
					}
					record(firstApply, timed(func() { h.must(20*time.Minute, muster, "apply", "--yes", "-f", h.inventory) }))
					record(upload, h.uploadTime(muster, snapshot))
				})
			}
		}
		slices.Reverse(tools)
	}
	t.Logf("%-26s %9s %9s %16s", "seconds", "released", "muster", "muster/released")
	for _, link := range links {
		for _, what := range []string{firstApply, upload} {
			before, now := medianSeconds(times[cell{link, "released", what}]), medianSeconds(times[cell{link, "muster", what}])
			t.Log(strings.ReplaceAll(fmt.Sprintf("%-26s %9.2f %9.2f %16.2f", link+": "+what, before, now, now/before), "NaN", "  -"))
		}
	}
}

// uploadTime runs a restore until the first host has the snapshot. It returns the time of the commands that have written it.
func (h *hosts) uploadTime(muster, snapshot string) (took time.Duration) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, muster, "restore", snapshot, "--yes-lose-writes", "lab", "-f", h.inventory, "--log-file", "/dev/stdout")
	var said strings.Builder
	cmd.Stderr = &said
	log, err := cmd.StdoutPipe()
	h.check(err)
	h.check(cmd.Start())
	for lines := bufio.NewScanner(log); lines.Scan(); {
		var entry struct {
			Msg, Command string
			Elapsed      time.Duration
			Error        any
		}
		if json.Unmarshal(lines.Bytes(), &entry) != nil || entry.Msg != "ran" ||
			!strings.HasPrefix(entry.Command, "write ") || !strings.HasSuffix(entry.Command, hostdata.SnapshotSuffix) {
			continue
		}
		if took += entry.Elapsed; entry.Error == nil {
			cancel()
			_ = cmd.Wait() // it was killed
			return took
		}
	}
	err = cmd.Wait()
	h.t.Fatalf("the restore has uploaded no snapshot: %v\n%s", err, &said)
	return 0
}
