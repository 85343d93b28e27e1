package layout

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The README lists the pages by group. Those before the reference are read from top to bottom, so they stay short.
func TestTaskPagesAreShort(t *testing.T) {
	const limit = 18_000
	readme, err := os.ReadFile(filepath.Join(checkout, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, contents, _ := strings.Cut(string(readme), "| **start** |")
	tasks, _, _ := strings.Cut(contents, "| **reference** |")
	pages, _ := filepath.Glob(filepath.Join(checkout, "docs", "*.md"))
	words := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		switch target := "(docs/" + filepath.Base(page) + ")"; {
		case strings.Contains(tasks, target):
			words += len(strings.Fields(string(text)))
		case !strings.Contains(contents, target):
			t.Errorf("the README does not list %s", target)
		}
	}
	if words == 0 || words > limit {
		t.Errorf("start, operate and repair have %d words, and may have %d; move exceptions to the reference", words, limit)
	}
}

func TestInstalledManual(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "muster")
	install := exec.Command("sh", "-c", `umask 077; "$0" "$1"`, filepath.Join(checkout, ".ci/manual"), dir)
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("other users cannot read the manual: %v, %v", info, err)
	}
	checkLinks(t, dir)
	forDevelopers := regexp.MustCompile(`DESIGN|development/|lab/`)
	for _, page := range allPages(t, dir) {
		if forDevelopers.MatchString(strings.TrimPrefix(page, dir)) {
			t.Errorf("%s is installed", page)
		}
	}
}
