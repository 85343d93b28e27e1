package rootcmd

import (
	"io"
	"regexp"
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
			if len(line) > helpWidth {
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

func TestHelpBeginsWithTwoSentencesAndTheExamples(t *testing.T) {
	const mostDetails = 20 // lines
	sentenceEnd := regexp.MustCompile(`[\w)"]\.(\s|$)`)
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		var out strings.Builder
		cmd.SetOut(&out)
		cmd.InitDefaultHelpFlag()
		cmd.Help()
		summary, rest, _ := strings.Cut(out.String(), "\n\n")
		rest, hasExamples := strings.CutPrefix(rest, "Examples:\n"+cmd.Example+"\n\n")
		details, flags, _ := strings.Cut(rest, "Usage:")
		if len(sentenceEnd.FindAllString(summary, -1)) != 2 || !hasExamples || strings.Count(details, "\n") > mostDetails ||
			strings.Contains(flags, "[=") {
			t.Errorf("want two sentences, the examples, %d lines of details at most, and bare switches:\n%s", mostDetails, &out)
		}
		for _, sub := range cmd.Commands() {
			if !sub.Hidden {
				visit(sub)
			}
		}
	}
	visit(New(cli.NewFactory(nil, io.Discard, io.Discard)))
}

func TestTranslationsNameCommandsThatParse(t *testing.T) {
	for _, row := range translations {
		for _, command := range regexp.MustCompile(`(?:run|mean) muster ([^;?]+)`).FindAllStringSubmatch(row.answer, -1) {
			cmd, args, err := New(cli.NewFactory(nil, io.Discard, io.Discard)).Find(strings.Fields(command[1]))
			if cmd.InitDefaultHelpFlag(); err == nil {
				err = cmd.ParseFlags(args)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil {
				t.Errorf("muster %s: %v", command[1], err)
			}
		}
	}
}
