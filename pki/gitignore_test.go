package pki

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// An inventory is kept in git with its certificates beside it. The keys stay out.
func TestKeysStayOutOfGit(t *testing.T) {
	repository := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		output, err := exec.Command("git", append([]string{"-C", repository}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, output)
		}
		return string(output)
	}
	git("init", "--quiet")
	mustEnsure(t, filepath.Join(repository, "prod-pki"), threeHosts())
	if found := git("status", "--porcelain", "--untracked-files=all"); found != "" {
		t.Errorf("git would take\n%s", found)
	}
}

// A directory that already has a CA may have other files of the user.
func TestUsedDirectoryStaysInGit(t *testing.T) {
	dir := t.TempDir()
	mustEnsure(t, dir, threeHosts())
	must(t, os.Remove(filepath.Join(dir, gitignore)))
	mustEnsure(t, dir, threeHosts())
	if _, err := os.Stat(filepath.Join(dir, gitignore)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("there is a %s: %v", gitignore, err)
	}
}

func TestEmptyGitRulesAreWrittenAgain(t *testing.T) {
	for before, want := range map[string]string{"": ignoreAll, "*.db\n": "*.db\n"} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, gitignore), []byte(before), 0o600))
		must(t, KeepOutOfGit(dir))
		if got := contents(t, dir)[gitignore]; got != want {
			t.Errorf("%q has become %q, want %q", before, got, want)
		}
	}
}
