package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"muster/provision/hint"
)

func (f *operationFlags) addAllowProblems(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.problemsOK, "allow-problems", false,
		"exit with 0 if the command has done its work, although status still reports problems")
}

// remainingError fails a command that has done its work, and has printed the problems that remain. It is nil for none.
func remainingError(problems int) error {
	if problems == 0 {
		return nil
	}
	cause := fmt.Errorf("the command has done its work, but has ended with %s", count(problems, "problem"))
	return answeredError{hint.Add(cause, "follow the fix above; muster status shows the present state")}
}
