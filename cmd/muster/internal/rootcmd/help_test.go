package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpFitsATerminal(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		var out strings.Builder
		cmd.SetOut(&out)
		cmd.Help()
		for line := range strings.SplitSeq(out.String(), "\n") {
			if len(line) > helpWidth && !isQuotedExample(line) {
				t.Errorf("%s: %q", cmd.CommandPath(), line)
			}
		}
		for line := range strings.Lines(cmd.Example + "\n" + cmd.Long) {
			text := strings.TrimSpace(line)
			isCommand, isTableRow := strings.HasPrefix(line, " ") && strings.HasPrefix(text, "muster "), strings.Contains(text, "  ")
			if isCommand && !isTableRow && !strings.Contains(out.String(), line) {
				t.Errorf("%s: a line break splits the example %q", cmd.CommandPath(), line)
			}
		}
		lists, refers := strings.Contains(out.String(), "--log-level string"), strings.HasSuffix(out.String(), "--file and --output.\n")
		if lists == cmd.HasParent() || refers != cmd.HasParent() {
			t.Errorf("%s lists the global flags: %v, and refers to them: %v", cmd.CommandPath(), lists, refers)
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRootCommand(&app{}))
}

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
	visit(newRootCommand(&app{}))
}

var shellArgument = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)

// mustParse checks the subcommand, the flags and the number of arguments of a command line.
func mustParse(t *testing.T, line string) {
	t.Helper()
	cmd, args, err := newRootCommand(&app{}).Find(shellArgument.FindAllString(line, -1)[1:])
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
