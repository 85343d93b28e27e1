package clusters

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"muster/provision/test/support/testenv"
)

var arm64 = flag.String("arm64", "", "directory with the programs for linux/arm64; make test-arm64 builds them")

// During the change to the native programs, members of both architectures replicate, and open each other's data.
func TestARM64(t *testing.T) {
	if *arm64 == "" {
		t.Skip("needs -arm64; run make test-arm64")
	}
	t.Parallel()
	l := newLab(t, 3)
	native, emulated := l.opts.BinaryDir, t.TempDir()
	for _, name := range []string{"musterd", "musterctl"} {
		script := filepath.Join(emulated, name+".sh")
		text := fmt.Sprintf("#!/bin/sh\nexec qemu-aarch64 '%s' \"$@\"\n", filepath.Join(*arm64, name))
		if err := errors.Join(os.WriteFile(script, []byte(text), 0o700), testenv.BuildLauncher(filepath.Join(emulated, name), script)); err != nil {
			t.Fatal(err)
		}
	}
	l.opts.BinaryDir, l.opts.ReadyTimeout = emulated, 2*time.Minute
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.saveSnapshot()
	l.mustRestore(saved, agree)
	for _, command := range [][]string{{"musterctl", "utl", "snapshot", "status", saved}, {"muster", "top", saved}} {
		command[0] = filepath.Join(*arm64, command[0])
		if out, err := exec.Command("qemu-aarch64", command...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
	l.opts.BinaryDir = native
	l.mustApply()
	l.mustHaveKeys("k1")
}
