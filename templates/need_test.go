package templates

import (
	"os"
	"os/exec"
	"testing"
)

// need returns the path of a reference program. Without the program the test is skipped. In CI,
// which installs the program, the test fails.
func need(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err == nil {
		return path
	}
	if os.Getenv("CI") != "" {
		t.Fatalf("%v; make setup installs it", err)
	}
	t.Skipf("%v; make setup installs it", err)
	return ""
}
