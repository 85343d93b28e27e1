package paste

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The suggested commands fit the way in which muster is installed.
func TestInvocation(t *testing.T) {
	if os.Getenv("PRINT_INVOCATION") != "" {
		os.Stdout.WriteString(Invocation("musterctl"))
		os.Exit(0)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	install := func(dir string) string {
		dir = filepath.Join(t.TempDir(), dir)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"tested", "musterctl"} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	installed, elsewhere, compiled := install("bin"), install("bin"), install("go-build1")
	for _, test := range []struct{ dir, path, want string }{
		{installed, installed, "musterctl"},
		{installed, elsewhere, filepath.Join(installed, "musterctl")},
		{installed, "", filepath.Join(installed, "musterctl")},
		{compiled, "", "go run ./cmd/musterctl"},
	} {
		cmd := exec.Command(filepath.Join(test.dir, "tested"), "-test.run", "^TestInvocation$")
		cmd.Env = []string{"PRINT_INVOCATION=1", "PATH=" + test.path}
		if got, err := cmd.Output(); err != nil || string(got) != test.want {
			t.Errorf("installed in %s, with PATH=%s: %q (%v), want %q", test.dir, test.path, got, err, test.want)
		}
	}
}
