//go:build linux

package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// programs are the programs under test.
type programs struct {
	// muster has launchers of musterd and musterctl beside it, and installs those.
	muster  string
	musterd string
	// onlyHints is set for releases whose status has no findings.
	onlyHints bool
}

func preparePrograms(t *testing.T, dir string) programs {
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	if dir == "" {
		dir = t.TempDir()
		run("go", "build", "-trimpath", "-tags=grpcnotrace", "-ldflags=-s -w", "-o", dir, "muster/cmd/muster", "muster/cmd/musterd", "muster/cmd/musterctl")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	launchers := t.TempDir()
	for _, name := range []string{"musterd", "musterctl"} {
		run("go", "build", "-buildvcs=false", "-ldflags=-s -w -X 'main.program="+filepath.Join(dir, name)+"'", "-o", filepath.Join(launchers, name), "./testdata/launcher")
	}
	p := programs{muster: filepath.Join(launchers, "muster"), musterd: filepath.Join(dir, "musterd")}
	run("cp", filepath.Join(dir, "muster"), p.muster)
	// The flag was released together with the findings.
	p.onlyHints = !strings.Contains(run(p.muster, "apply", "--help"), "--new-cluster")
	return p
}
