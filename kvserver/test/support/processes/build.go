package processes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"muster/kvserver/test/support/tier"
)

// Musterd returns the path of musterd, built as it is shipped, with more build tags.
func Musterd(t testing.TB, tags ...string) string {
	t.Helper()
	output := cached(t, strings.Join(append([]string{"musterd"}, tags...), "-"))
	build(t, "", output, "muster/cmd/musterd", tags...)
	return output
}

// Muster returns the path of muster.
func Muster(t testing.TB) string {
	t.Helper()
	output := cached(t, "muster")
	build(t, "", output, "muster/cmd/muster")
	return output
}

// Etcd returns the path of etcd in the version of go.mod.
func Etcd(t testing.TB) string {
	t.Helper()
	output := cached(t, "etcd")
	build(t, "", output, "go.etcd.io/etcd/server/v3")
	return output
}

// Released returns the path of the musterd of a commit.
func Released(t testing.TB, commit string) string {
	t.Helper()
	output := cached(t, "musterd-"+commit)
	if _, err := os.Stat(output); err == nil {
		return output
	}
	if exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		tier.Missing(t, "commit %s is not in this clone; run git fetch --unshallow", commit)
	}
	source := t.TempDir()
	export := exec.Command("bash", "-euo", "pipefail", "-c", `git archive "$1" | tar -x -C "$2"`, "export", commit, source)
	export.Dir = checkout(t)
	run(t, export)
	// Only a complete program gets the name that later runs trust.
	build(t, source, output+".new", "./cmd/musterd")
	if err := os.Rename(output+".new", output); err != nil {
		t.Fatal(err)
	}
	return output
}

// cached returns a path in the directory of programs. The tests of the installer use the same
// directory, lock and flags, so that each program is linked once for all tests.
func cached(t testing.TB, name string) string {
	t.Helper()
	tier.Slow(t)
	_ = os.Getenv("MUSTER_TEST_RUN") // differs in each run of make test-unit, so that go test reports no cached pass
	dir := filepath.Join(checkout(t), ".cache", "test-programs")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

func checkout(t testing.TB) string {
	t.Helper()
	return filepath.Dir(run(t, exec.Command("go", "env", "GOMOD")))
}

// build does nothing if output is up to date. An empty dir is the working directory.
func build(t testing.TB, dir, output, pkg string, tags ...string) {
	t.Helper()
	lock, err := fileutil.LockFile(filepath.Join(filepath.Dir(output), ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close() //nolint:errcheck // the lock is released in any case
	tags = append([]string{"grpcnotrace"}, tags...)
	command := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-tags="+strings.Join(tags, ","), "-ldflags=-s -w", "-o", output, pkg)
	command.Dir, command.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	run(t, command)
}

func run(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, &stderr)
	}
	return strings.TrimSpace(string(output))
}
