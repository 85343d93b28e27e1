package main

import (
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
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRootCommand(&app{}))
}

func TestAdviceBreaksBetweenWords(t *testing.T) {
	for line, want := range map[string]string{
		"hint: run muster status\n": "hint: run   muster      status\n",
		"hint: -f 'a b c'":          "hint: -f    'a b c'",
		"hint: longer-than-a-row":   "hint: longer-than-a-row",
		"a table stays as it is":    "a table stays as it is",
	} {
		if got := breakBetweenWords(line, 12); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
