package released

import (
	"os/exec"
	"path/filepath"
	"testing"

	"muster/provision/internal/test/testenv"
)

func goTool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, out)
	}
}

func TestProgramsOfReleasedCommits(t *testing.T) {
	commits := []string{"537527d", "191a323"}
	if testing.Short() {
		goTool(t, "vet", "./testdata/"+commits[0], "./testdata/"+commits[1])
		return
	}
	programs := testenv.Launchers(t)
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			program := filepath.Join(t.TempDir(), "program")
			goTool(t, "build", "-ldflags=-s -w", "-o", program, "./testdata/"+commit)
			const want = "refused: 1 controller-0\napplied: true true\nasked: practice controller-0\ndeclined: true\nhealthy: true\n"
			if out, err := exec.CommandContext(t.Context(), program, t.TempDir(), programs).CombinedOutput(); err != nil || string(out) != want {
				t.Errorf("%v\n%s\nwant:\n%s", err, out, want)
			}
		})
	}
}
