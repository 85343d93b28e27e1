//go:build linux

package drill

import (
	"os/exec"
	"path/filepath"
	"testing"

	"muster/provision/test/support/testenv"
)

// programs are the programs under test.
type programs struct {
	// muster has launchers of musterd and musterctl beside it, and installs those.
	muster  string
	musterd string
	// etcd is a launcher.
	etcd string
}

func preparePrograms(t *testing.T, dir string) programs {
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	if dir == "" {
		testenv.Program(t, "muster")
		dir = testenv.Programs(t)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	launchers := t.TempDir()
	for _, name := range []string{"musterd", "musterctl"} {
		if err := testenv.BuildLauncher(filepath.Join(launchers, name), filepath.Join(dir, name), testenv.Thrifty); err != nil {
			t.Fatal(err)
		}
	}
	p := programs{muster: filepath.Join(launchers, "muster"), musterd: filepath.Join(dir, "musterd")}
	p.etcd = filepath.Join(launchers, "etcd")
	if err := testenv.BuildLauncher(p.etcd, testenv.Program(t, "etcd"), testenv.Thrifty); err != nil {
		t.Fatal(err)
	}
	run("cp", filepath.Join(dir, "muster"), p.muster)
	return p
}
