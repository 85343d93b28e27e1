// Package query runs a reading script on a host, and returns its sections. Package section describes the format.
package query

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/hint"
	"muster/provision/remote"
)

// Result is the output of a script that has run to its end. Each section has its own error.
type Result struct {
	section.List
	Elapsed time.Duration
}

// Run is for a script whose sections can fail one by one. The output can contain secrets, so no error has it.
func Run(ctx context.Context, host *remote.Host, c remote.Command) (Result, error) {
	mark := section.NewMark()
	c.Functions, c.Script = section.Script(c.Functions, c.Script)
	input := []io.Reader{strings.NewReader(mark.Input())}
	if c.Stdin != nil {
		input = append(input, c.Stdin)
	}
	c.Stdin = io.MultiReader(input...)
	result, err := host.Run(ctx, c)
	if failed, ok := errors.AsType[*remote.CommandError](err); ok {
		if strings.Contains(failed.Stdout, string(mark)) { // otherwise it is the message of the login shell
			failed.Stdout = ""
		}
		failed.Stderr = mark.Strip(failed.Stderr)
	}
	if err != nil {
		return Result{}, err
	}
	if result.Lost > 0 {
		return Result{}, fmt.Errorf("%s: %s: the output is too long", host.Name(), c.Label)
	}
	return Result{mark.Parse(result.Stdout, result.Stderr), result.Elapsed}, nil
}

// All is Run for a script whose answer is worthless if any section has failed.
func All(ctx context.Context, host *remote.Host, c remote.Command) (section.List, error) {
	result, err := Run(ctx, host, c)
	if err != nil {
		return nil, err
	}
	if err := result.Err(); err != nil {
		return nil, Explain(host.Name(), c.Label, err)
	}
	return result.List, nil
}

// Explain adds the host, the task and a hint to the error of a section. It returns nil for nil.
func Explain(host, task string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s: %w", host, task, WithHint(host, err))
}

// WithHint adds the fix to the error of a section. It returns nil for nil.
func WithHint(host string, err error) error {
	failure, ok := errors.AsType[*section.Failure](err)
	const notFound = 127
	switch {
	case !ok:
		return err
	case failure.Status == notFound:
		return hint.Add(err, fmt.Sprintf("install %s on %s", failure.Command, host))
	}
	return hint.Add(err, fmt.Sprintf("log in to %s and repair what makes %s fail there", host, failure.Command))
}
