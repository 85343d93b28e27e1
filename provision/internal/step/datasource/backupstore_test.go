package datasource

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"muster/kvserver/test/support/tier"
	"muster/provision/archive"
)

func TestPlatformOf(t *testing.T) {
	for goos, want := range map[string]string{"linux": "arm64", "darwin": "darwin/arm64", "windows": ""} {
		if got, err := platformOf(goos, "arm64"); got != want || errors.Is(err, archive.ErrPlatform) != (want == "") {
			t.Errorf("the platform on %s is %q, want %q: %v", goos, got, want, err)
		}
	}
}

// With several clusters, muster starts other processes while it writes the program.
func TestProgramRunsWhileOtherProcessesStart(t *testing.T) {
	tier.Slow(t)
	ctx, stop := context.WithCancel(t.Context())
	var others sync.WaitGroup
	defer others.Wait()
	defer stop()
	for range 4 {
		others.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run()
			}
		})
	}
	dir := t.TempDir()
	script := append([]byte("#!/bin/sh\nexit 0\n"), make([]byte, 64<<10)...)
	for i := range 200 {
		program := filepath.Join(dir, strconv.Itoa(i))
		if err := writeProgram(program, script); err != nil {
			t.Fatal(err)
		}
		if err := exec.Command(program).Run(); err != nil {
			t.Fatal(err)
		}
	}
}
