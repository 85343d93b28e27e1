package test

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/rootcmd"
)

func TestEachCommandHasAnExampleThatParses(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			if !cmd.Hidden && !strings.Contains(cmd.Example, cmd.CommandPath()) {
				t.Errorf("%s has no example", cmd.CommandPath())
			}
			for line := range strings.Lines(cmd.Example) {
				line, _, _ = strings.Cut(line, " >")
				mustParse(t, line)
			}
			visit(cmd)
		}
	}
	visit(newRoot())
}

var shellArgument = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)

// mustParse checks the subcommand, the flags and the number of arguments of a command line.
func mustParse(t *testing.T, line string) {
	t.Helper()
	cmd, args, err := newRoot().Find(shellArgument.FindAllString(line, -1)[1:])
	if err == nil {
		err = cmd.ParseFlags(args)
	}
	if err == nil {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	if err != nil {
		t.Errorf("%q does not parse: %v", line, err)
	}
}

// newRoot returns the commands of muster, for a test that reads them and runs none.
func newRoot() *cobra.Command { return rootcmd.New(cli.NewFactory(nil, io.Discard, io.Discard)) }
