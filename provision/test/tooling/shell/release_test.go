package shell

import (
	"errors"
	"io/fs"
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

// checkout is a directory in which a test runs the scripts of CI with a small Makefile.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T, files map[string]string) checkout {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the scripts of CI need Linux")
	}
	tier.Need(t, "make")
	c := checkout{t, t.TempDir()}
	for name, text := range files {
		path := filepath.Join(c.dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func (c checkout) run(code int, script string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = c.dir, []string{"PATH=" + os.Getenv("PATH"), "MUSTER_TEST_SEED=1"}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		c.t.Fatalf("%s: %v, want exit code %d\n%s", script, err, code, out)
	}
	return string(out)
}

// targets returns the names that begin a line.
func targets(text string) []string {
	names := regexp.MustCompile(`(?m)^[a-z][a-z0-9-]*`).FindAllString(text, -1)
	slices.Sort(names)
	return slices.Compact(names)
}

func TestLongTargetsHaveSamplesAndRows(t *testing.T) {
	long := ofCheckout(t, ".ci/long.mk")
	if diff := cmp.Diff(targets(long), targets(ofCheckout(t, ".ci/samples"))); diff != "" {
		t.Errorf("-targets in .ci/long.mk, +parts in .ci/samples:\n%s", diff)
	}
	manual := ofCheckout(t, "docs/development/testing.md")
	for _, target := range targets(long + ofCheckout(t, ".ci/bench.mk")) {
		if !strings.Contains(manual, "| `"+target+"` |") {
			t.Errorf("docs/development/testing.md has no row for %s", target)
		}
	}
}

func TestReleaseCheck(t *testing.T) {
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
	c := newCheckout(t, files)
	run := func(code int, selected ...string) string {
		return c.run(code, ".ci/release logs "+strings.Join(selected, " "))
	}
	run(2, "unknown")
	for _, table := range []string{run(1), run(0, "passes"), run(1, "skips")} {
		for _, p := range parts {
			if !regexp.MustCompile("(?m)^" + p.name + " +" + p.result + " ").MatchString(table) {
				t.Errorf("%s lacks the result %q:\n%s", p.name, p.result, table)
			}
		}
	}
}

func TestReleaseCheckKeepsResults(t *testing.T) {
	tier.Need(t, "git")
	c := newCheckout(t, map[string]string{
		".ci/release": ofCheckout(t, ".ci/release"),
		".ci/samples": "server\ninstaller\nall\nunnamed\n",
		".gitignore":  "logs\nbroken\n",
		"Makefile": `server: ; : ./s
installer: ; : muster/i; test ! -e broken
all: ; : ./s ./...
unnamed: ; :
list-affected: ; @sed -e 's/go.mod/s i/' -e '/^page/d' | xargs
`,
	})
	c.run(0, "git init -q; git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m first")
	hasRun := regexp.MustCompile(`(?m)^(\w+): \w+ after`)
	for _, step := range []struct {
		change, runs string
		code         int
	}{
		{"", "server installer all unnamed", 0},
		{"", "", 0},
		{"set -- server", "server", 0},
		{"echo 1 >page", "all unnamed", 0},
		{"echo 1 >s", "server all unnamed", 0},
		{"echo 1 >i; touch broken", "installer all unnamed", 1},
		{"rm broken", "installer", 0},
		{"rm s", "server all unnamed", 0},
		{"MUSTER_TEST_SEED=2", "server installer all unnamed", 0},
	} {
		out := c.run(step.code, step.change+"\n.ci/release logs \"$@\"")
		var runs []string
		for _, match := range hasRun.FindAllStringSubmatch(out, -1) {
			runs = append(runs, match[1])
		}
		if got := strings.Join(runs, " "); got != step.runs {
			t.Errorf("after %q, %q have run, want %q:\n%s", step.change, got, step.runs, out)
		}
	}
}

func TestFailedTestsAreRepeatedAlone(t *testing.T) {
	c := newCheckout(t, map[string]string{
		".ci/test": ofCheckout(t, ".ci/test"),
		"Makefile": "broken flaky: ; @./$@.sh $(ONLY) $(TESTFLAGS)\nno-test: ; false\nsound: ; true\n",
		"broken.sh": `[ $# -gt 0 ] || printf -- '--- FAIL: Test%d (0s)\n' 1 2 3 4 5
printf 'FAIL\tmuster/b\t1s\n'; exit 1`,
		"flaky.sh": `[ "$*" = 'muster/a -count=1 -run ^TestA$' ] && exit
printf -- '--- FAIL: TestA (0s)\n    --- FAIL: TestA/b (0s)\nFAIL\nFAIL\tmuster/a\t1s\n'; exit 1`,
	})
	_, table, _ := strings.Cut(c.run(1, ".ci/test logs flaky broken no-test sound"), "SECONDS\n")
	table, _, _ = strings.Cut(regexp.MustCompile(` +\d+\n| +`).ReplaceAllString(table, " "), "hint:")
	const want = `flaky FAILED broken FAILED no-test FAILED sound passed flaky: TestA of muster/a fails sometimes
broken: Test1 of muster/b fails always
broken: Test2 of muster/b fails always
broken: Test3 of muster/b fails always
broken: Test4 of muster/b fails always
broken: Test5 of muster/b was not repeated
error: not passed: flaky broken no-test
`
	if diff := cmp.Diff(want, table); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	c.run(1, ".ci/test logs flaky")
	c.run(0, ".ci/test logs sound")
}

// Debian starts and enables the services of a package, which only install-inactive prevents.
func TestOneScriptInstallsPackages(t *testing.T) {
	changesServices := regexp.MustCompile(`(?m)^[^#\n]*\b(apt(-get)? [^\n]*install|systemctl [^\n]*(en|dis)able)\b`)
	files := []string{"Makefile", "kvserver/test/otherclients/install", "provision/test/controlplane/lifecycle/testdata/prepare"}
	for _, pattern := range []string{".ci/*", "examples/lab/[^.]*"} {
		found, _ := fs.Glob(os.DirFS("../../../.."), pattern)
		files = append(files, found...)
	}
	for _, file := range files {
		if line := changesServices.FindString(ofCheckout(t, file)); (line != "") != (file == "examples/lab/install-inactive") {
			t.Errorf("%s has %q; install packages with examples/lab/require", file, line)
		}
	}
}
