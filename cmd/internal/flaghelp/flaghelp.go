// Package flaghelp makes the help of muster and musterctl print a boolean flag as people type it: --yes, not --yes[=true|false].
package flaghelp

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// BareSwitches changes how the switches of root and all its subcommands are listed. They still accept =true and =false.
func BareSwitches(root *cobra.Command) {
	hideValues(root)
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		hideValues(cmd) // cobra adds --help, --version and the command completion when it runs
		return usage(cmd)
	})
}

// bare lacks the method IsBoolFlag, for which pflag prints the values. The parser does not use that method.
type bare struct{ pflag.Value }

func hideValues(cmd *cobra.Command) {
	hide := func(f *pflag.Flag) {
		if _, listsValues := f.Value.(interface{ IsBoolFlag() bool }); listsValues {
			f.Value = bare{f.Value}
		}
	}
	cmd.Flags().VisitAll(hide)
	cmd.PersistentFlags().VisitAll(hide)
	for _, sub := range cmd.Commands() {
		hideValues(sub)
	}
}
