package shell

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/kvserver/test/support/tier"
)

func ofCheckout(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// targets returns the names that begin a line.
func targets(text string) []string {
	names := regexp.MustCompile(`(?m)^[a-z][a-z0-9-]*`).FindAllString(text, -1)
	slices.Sort(names)
	return slices.Compact(names)
}

func TestLongTargetsHaveSamplesAndRows(t *testing.T) {
	_, rest, _ := strings.Cut(ofCheckout(t, "Makefile"), "\n# Long tests")
	long, _, _ := strings.Cut(rest, "\n# Measurements")
	if diff := cmp.Diff(targets(long), targets(ofCheckout(t, ".ci/samples"))); diff != "" {
		t.Errorf("-long targets of the Makefile, +parts in .ci/samples:\n%s", diff)
	}
	manual := ofCheckout(t, "docs/development/testing.md")
	for _, target := range targets(rest) {
		if !strings.Contains(manual, "| `"+target+"` |") {
			t.Errorf("docs/development/testing.md has no row for %s", target)
		}
	}
}

func TestReleaseCheck(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the release check needs Linux")
	}
	tier.Need(t, "make")
	const pass, ok = "--- PASS: TestA (0s)\n", "ok  \tmuster/a\t1s\n"
	parts := []struct{ name, log, result string }{
		{"fails-once", pass + ok, "FAILED"},
		{"passes", pass + "    --- PASS: TestA/b (0s)\n    --- SKIP: TestA/c (0s)\n" + ok, "passed +1 +1"},
		{"skips", "--- SKIP: TestA (0s)\n" + ok, "EMPTY"},
		{"skips-subtests", pass + "    --- SKIP: TestA/b (0s)\n" + ok, "EMPTY"},
		{"matches-no-subtest", pass + "ok  \tmuster/a\t1s [no tests to run]\n", "EMPTY"},
		{"skips-a-package", pass + ok + ok, "EMPTY"},
		{"lacks-faults", "skipped clock steps: not permitted\n", "INCOMPLETE"},
		{"no-go-test", "no violation\n", "passed"},
	}
	files := map[string]string{
		".ci/release": ofCheckout(t, ".ci/release"),
		".ci/samples": "fails-once END='exit 1'\n",
		"Makefile":    ".DEFAULT:\n\t@cat $@.txt; $(END)\n",
	}
	for _, p := range parts {
		files[".ci/samples"] += p.name + "\n"
		files[p.name+".txt"] = p.log
	}
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	run := func(code int, selected ...string) []byte {
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{".ci/release", "logs"}, selected...)...)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "MUSTER_TEST_SEED=1"}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != code {
			t.Fatalf("parts %q: %v, want exit code %d\n%s", selected, err, code, out)
		}
		return out
	}
	run(2, "unknown")
	for _, table := range [][]byte{run(1), run(0, "passes"), run(1, "skips")} {
		for _, p := range parts {
			if !regexp.MustCompile("(?m)^" + p.name + " +" + p.result + " ").Match(table) {
				t.Errorf("%s lacks the result %q:\n%s", p.name, p.result, table)
			}
		}
	}
}
