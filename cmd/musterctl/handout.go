package main

import (
	"os"

	"github.com/spf13/cobra"

	"muster/provision/onhost/fileserver"
)

// newHandoutCommand offers files to the other hosts. muster runs it, and ends it by closing its standard input.
func newHandoutCommand() *cobra.Command {
	return &cobra.Command{
		Use:           "musterctl handout ADDRESS FILE...",
		Hidden:        true,
		Args:          cobra.MinimumNArgs(2),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return fileserver.Serve(cmd.Context(), os.Stdin, os.Stdout, args[0], args[1:])
		},
	}
}
