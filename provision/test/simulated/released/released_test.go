package released

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"muster/provision/test/support/testenv"
)

func goTool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, out)
	}
}

// ownModule copies a program into a module with the directives that the manual names.
func ownModule(t *testing.T, commit string) string {
	dir := t.TempDir()
	checkout, err1 := filepath.Abs("../../../..")
	page, err2 := os.ReadFile(filepath.Join(checkout, "docs/development/formats.md"))
	sums, err3 := os.ReadFile(filepath.Join(checkout, "go.sum"))
	directives := strings.Join(regexp.MustCompile(`(?m)^ +replace .*=>.*\n`).FindAllString(string(page), -1), "")
	module := "module example\ngo 1.27.0\nrequire muster v0.0.0\n" + strings.Replace(directives, "PATH-OF-A-CLONE", strconv.Quote(checkout), 1)
	err := errors.Join(err1, err2, err3,
		os.CopyFS(dir, os.DirFS(filepath.Join("testdata", commit))),
		os.WriteFile(filepath.Join(dir, "server.go"), []byte("package main\n\nimport _ \"muster/kvserver\"\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "go.mod"), []byte(module), 0o600),
		os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestProgramOfAReleasedCommit(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds a program and installs a cluster")
	}
	program := filepath.Join(t.TempDir(), "program")
	goTool(t, "build", "-C", ownModule(t, "191a323"), "-mod=mod", "-ldflags=-s -w", "-o", program, ".")
	const want = "refused: 1 controller-0\napplied: true true\nasked: practice controller-0\ndeclined: true\nhealthy: true\n"
	out, err := exec.CommandContext(t.Context(), program, t.TempDir(), testenv.Launchers(t)).CombinedOutput()
	if err != nil || string(out) != want {
		t.Errorf("%v\n%s\nwant:\n%s", err, out, want)
	}
}
