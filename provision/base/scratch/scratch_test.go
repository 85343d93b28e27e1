//go:build unix

package scratch

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestNothingOutlivesAKill(t *testing.T) {
	if os.Getenv("SCRATCH_CHILD") != "" {
		file, removeFile, fileErr := File("file-")
		dir, removeDir, dirErr := Dir("", "dir-")
		if err := errors.Join(fileErr, dirErr); err != nil {
			t.Fatal(err)
		}
		defer removeFile()
		defer removeDir()
		if err := errors.Join(os.WriteFile(file, []byte("secret"), 0o600), Run(exec.Command("cp", file, filepath.Join(dir, "copy")))); err != nil {
			t.Fatal(err)
		}
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	dir := t.TempDir()
	child := exec.Command(os.Args[0], "-test.run", t.Name())
	child.Env = append(os.Environ(), "SCRATCH_CHILD=1", "TMPDIR="+dir)
	if out, err := child.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
		t.Fatalf("the child: %v\n%s", err, out)
	}
	for deadline := time.Now().Add(time.Minute); ; <-time.After(10 * time.Millisecond) {
		left, err := os.ReadDir(dir)
		if err == nil && len(left) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("left behind: %v, %v", left, err)
		}
	}
}
