package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"muster/provision/onhost/probe"
)

// newProbeCommand measures the performance of the host. "muster doctor" runs it
// there, and controls it over standard input and output.
func newProbeCommand() *cobra.Command {
	var paths bool
	cmd := &cobra.Command{
		Use:           "musterctl probe DIR",
		Hidden:        true,
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if paths {
				return probe.ServePaths(cmd.Context(), os.Stdin, os.Stdout)
			}
			if err := cobra.ExactArgs(1)(cmd, args); err != nil {
				return err
			}
			if err := probe.Serve(cmd.Context(), os.Stdin, os.Stdout, args[0]); err != nil {
				return fmt.Errorf("measure the performance of this host: %w", err)
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&paths, "paths", false, "try the paths to members instead")
	return cmd
}
