package testenv

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// cacheDir is shared by the tests of all packages. The go command links a program there again
// only if its source has changed.
var cacheDir = sync.OnceValues(func() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the checkout: %w", err)
	}
	dir := filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), ".cache", "test-programs")
	return dir, os.MkdirAll(dir, 0o750)
})

// builds maps the name of a program to the function that builds it once in this process.
var builds sync.Map

// cached returns the path of a program in cacheDir, after build has brought it up to date.
func cached(name string, build func(output string) error) (string, error) {
	_ = os.Getenv("MUSTER_TEST_RUN") // differs in each run of make test-unit, so that go test reports no cached pass
	once, _ := builds.LoadOrStore(name, sync.OnceValues(func() (string, error) {
		dir, err := cacheDir()
		if err != nil {
			return "", err
		}
		lock, err := fileutil.LockFile(filepath.Join(dir, ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return "", fmt.Errorf("lock %s: %w", dir, err)
		}
		defer lock.Close() //nolint:errcheck // the lock is released in any case
		output := filepath.Join(dir, name)
		return output, build(output)
	}))
	return once.(func() (string, error))()
}

// goBuild builds a package with the flags of a release. An empty dir is the working directory.
func goBuild(dir, output, pkg string, ldflags ...string) error {
	ldflags = append([]string{"-ldflags=-s -w"}, ldflags...)
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-tags=grpcnotrace", strings.Join(ldflags, " "), "-o", output, pkg)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// otherPrograms are those of other projects.
var otherPrograms = map[string]string{
	"etcd": "go.etcd.io/etcd/server/v3", "etcdutl": "go.etcd.io/etcd/etcdutl/v3", "age": "filippo.io/age/cmd/age",
}

// Build returns the path of muster, musterd, musterctl or one of otherPrograms. All are in one directory.
func Build(name string) (string, error) {
	pkg := cmp.Or(otherPrograms[name], "muster/cmd/"+name)
	return cached(name, func(output string) error { return goBuild("", output, pkg) })
}

// Program is Build for a test, which is skipped with -short.
func Program(t testing.TB, name string) string {
	t.Helper()
	Slow(t)
	path, err := Build(name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Programs returns the directory with musterd and musterctl, for tests that need their real size
// or content. Other tests use Launchers.
func Programs(t testing.TB) string {
	t.Helper()
	Program(t, "musterctl")
	return filepath.Dir(Program(t, "musterd"))
}
