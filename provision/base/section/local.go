package section

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// RunLocally runs a reading script on this machine.
func RunLocally(ctx context.Context, functions, script string, args ...string) (List, error) {
	mark := NewMark()
	prelude, body := Script(functions, script)
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", prelude + body, "sh"}, args...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(mark.Input()), &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("sh: %w: %s", err, mark.Strip(stderr.String()))
	}
	return mark.Parse(stdout.String(), stderr.String()), nil
}
