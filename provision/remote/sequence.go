package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// succeeded is the line behind each command of a sequence.
const succeeded = "muster: the command has succeeded"

// RunAll runs commands as root in one session, until one fails, and returns how many have succeeded.
// The commands get no input.
func (h *Host) RunAll(ctx context.Context, commands []Command) (done int, err error) {
	var script strings.Builder
	var labels []string
	for _, c := range commands {
		labels = append(labels, c.Label)
		// Before ||, the shell would ignore a set -e of the command.
		fmt.Fprintf(&script, "(\n%s\n)\nstatus=$?\n[ $status = 0 ] || exit $status\necho '%s'\n", c.body(), succeeded)
	}
	if _, err = h.Run(ctx, Command{Label: strings.Join(labels, ", "), Script: script.String()}); err == nil {
		return len(commands), nil
	}
	if failed, ok := errors.AsType[*CommandError](err); ok {
		outputs := strings.Split(failed.Stdout, succeeded+"\n")
		done = min(len(outputs)-1, len(commands))
		failed.Command, failed.Stdout = commands[min(done, len(commands)-1)], outputs[done]
	}
	return done, err
}
