package snapshot

import (
	"errors"

	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/test/support/testenv"
)

// TestPackedSnapshot packs a snapshot with the usual programs, and follows the hint.
func TestPackedSnapshot(t *testing.T) {
	client := startEtcd(t)
	put(t, client, "k")
	saved := mustSave(t, Place{Dir: t.TempDir()}, client)
	for _, pack := range []string{"gzip s.db", "zstd -q --rm s.db", "xz s.db", "bzip2 s.db", "tar --remove-files -cf s.tar s.db", "zip -qm s.zip s.db"} {
		t.Run(pack, func(t *testing.T) {
			program, _, _ := strings.Cut(pack, " ")
			testenv.Need(t, program)
			dir := t.TempDir()
			shell := func(command string) {
				t.Helper()
				cmd := exec.Command("sh", "-c", command)
				cmd.Dir = dir
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v\n%s", command, err, out)
				}
			}
			shell("cp " + saved.Path + " s.db && " + pack)
			files := names(t, dir)
			_, err := Check(t.Context(), filepath.Join(dir, files[0]))
			var hinted interface{ Hint() string }
			if !errors.Is(err, ErrIncomplete) || !errors.As(err, &hinted) {
				t.Fatalf("error %v, want one with a hint", err)
			}
			_, command, found := strings.Cut(hinted.Hint(), "unpack it first: ")
			if !found {
				t.Fatalf("hint %q", hinted.Hint())
			}
			if program == "zip" {
				testenv.Need(t, "unzip")
			}
			shell(command)
			if _, err := Check(t.Context(), filepath.Join(dir, "s.db")); err != nil {
				t.Error(err)
			}
		})
	}
}
