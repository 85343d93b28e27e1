package paste

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"muster/templates/shellword"
)

// Program returns the command line of one of muster's programs: its name if the shell
// finds the one that belongs to this muster, its path otherwise, and go run if this muster
// was started in that way.
func Program(name string) []string {
	executable, err := os.Executable()
	if err != nil {
		return []string{name}
	}
	if strings.Contains(executable, "/go-build") {
		return []string{"go", "run", "./cmd/" + name}
	}
	if target, err := filepath.EvalSymlinks(executable); err == nil { // macOS reports the link that was started
		executable = target
	}
	beside := filepath.Join(filepath.Dir(executable), name)
	there, err := os.Stat(beside)
	if err != nil {
		return []string{name}
	}
	if found, err := exec.LookPath(name); err == nil {
		if info, err := os.Stat(found); err == nil && os.SameFile(info, there) {
			return []string{name}
		}
	}
	return []string{beside}
}

// Invocation is how the reader starts one of muster's programs in a shell.
func Invocation(name string) string { return shellword.Join(Program(name)...) }
