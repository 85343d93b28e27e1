package rootcmd

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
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
	visit(New(cli.NewFactory(nil, io.Discard, io.Discard)))
}
