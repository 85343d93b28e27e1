package test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"muster/provision/test/support/testenv"
)

// prepared returns a function that builds a program once.
func prepared(name string) func() (string, error) {
	return sync.OnceValues(func() (string, error) { return testenv.Build(name) })
}

var (
	// launchers is a directory with small programs that run musterd and musterctl.
	launchers   = sync.OnceValues(testenv.BuildLaunchers)
	etcdProgram = prepared("etcd")
	realServer  = prepared("musterd")
	realClient  = prepared("musterctl")
)

// mustPrepare returns the path of a prepared program. It skips the test with -short.
func mustPrepare(t *testing.T, program func() (string, error)) string {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short; make test runs it")
	}
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// addPrograms puts a muster on the PATH that has launchers of musterd and musterctl beside it: programs.
func addPrograms(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: programs")
	}
	from, err := launchers()
	ts.Check(err)
	dir := filepath.Join(ts.Getenv("WORK"), ".programs")
	ts.Check(os.Mkdir(dir, 0o700))
	ts.Check(installBeside(filepath.Join(dir, "muster"), from))
	ts.Setenv("PATH", dir+string(os.PathListSeparator)+ts.Getenv("PATH"))
}

// installBeside creates a muster that has the musterd and musterctl of a directory beside it.
func installBeside(path, programs string) error {
	muster, err := exec.LookPath("muster")
	if err != nil {
		return err
	}
	// muster would follow a symbolic link to its own directory.
	err = os.Link(muster, path)
	for _, name := range []string{"musterd", "musterctl"} {
		err = errors.Join(err, os.Symlink(filepath.Join(programs, name), filepath.Join(filepath.Dir(path), name)))
	}
	return err
}
