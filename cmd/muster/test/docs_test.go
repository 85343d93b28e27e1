package test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"muster/kvserver/test/support/manual"
)

var update = flag.Bool("update", false, "rewrite the generated pages")

// TestCommandsPage compares docs/commands.md with the help of the program.
func TestCommandsPage(t *testing.T) {
	root := newRoot()
	var page strings.Builder
	fmt.Fprintf(&page, "## Flags of every command\n\n%s", flagBlock(root.PersistentFlags().FlagUsages()))
	shared := sharedFlags(root)
	fmt.Fprintf(&page, "\n## Shared flags\n\n%s", flagBlock(shared.FlagUsages()))
	describe(&page, root, shared)
	manual.CheckGenerated(t, "../../../docs/commands.md", page.String(), *update)
}

// sharedFlags returns the flags that the page explains once, because many commands have them.
func sharedFlags(root *cobra.Command) *pflag.FlagSet {
	restore, _, _ := root.Find([]string{"restore"})
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, name := range []string{"allow-downgrade", "binary-dir", "concurrency", "history", "identity", "timeout"} {
		shared.AddFlag(restore.Flag(name))
	}
	return shared
}

func describeFlags(page *strings.Builder, flags, shared *pflag.FlagSet) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	var names []string
	flags.VisitAll(func(f *pflag.Flag) {
		if s := shared.Lookup(f.Name); s != nil && s.Usage == f.Usage && s.DefValue == f.DefValue && !f.Hidden {
			names = append(names, "`--"+f.Name+"`")
		} else {
			own.AddFlag(f)
		}
	})
	if own.HasAvailableFlags() {
		fmt.Fprintf(page, "\n%s", flagBlock(own.FlagUsages()))
	}
	if len(names) > 0 {
		fmt.Fprintf(page, "\n[Shared flags](#shared-flags): %s.\n", strings.Join(names, ", "))
	}
}

func describe(page *strings.Builder, parent *cobra.Command, shared *pflag.FlagSet) {
	for _, c := range parent.Commands() {
		if c.Hidden || c.Name() == "help" || c.Name() == "completion" {
			continue
		}
		text, _, _ := strings.Cut(c.Long, "\n\n") // the guides have the rest
		if !strings.HasSuffix(text, ".") {
			text = strings.ToUpper(c.Short[:1]) + c.Short[1:] + "."
		}
		fmt.Fprintf(page, "\n## %s\n\n%s\n\n    %s\n", c.CommandPath(), text, c.UseLine())
		if c.Example != "" {
			fmt.Fprintf(page, "\nFor example:\n\n%s\n", indented(c.Example))
		}
		describeFlags(page, c.LocalNonPersistentFlags(), shared)
		describe(page, c, shared)
	}
}

func indented(text string) string { return "  " + strings.ReplaceAll(text, "\n", "\n  ") }

// flagBlock shows the flags as on a machine with an amd64 processor.
func flagBlock(usages string) string {
	return "```text\n" + strings.ReplaceAll(usages, `default "`+runtime.GOARCH+`"`, `default "amd64"`) + "```\n"
}

// varies matches what differs between demos.
var varies = regexp.MustCompile(`[0-9a-f]{16}|https://\S+|\b(leader|follower)\b|[0-9][0-9.-]*| +`)

// readmeShows compares the output of the demo in README.md with that of a run, or writes it with -update.
func readmeShows(t *testing.T, story string) {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, sample, found := strings.Cut(string(readme), "<!-- demo -->\n")
	sample, _, _ = strings.Cut(sample, "\n\n## ")
	if !found || sample == "" {
		t.Fatal("README.md shows no demo")
	}
	if *update {
		shown := regexp.MustCompile(`(?sm)^\d of \d members started.*?^get greeting [^\n]*`).FindString(story)
		shown = regexp.MustCompile(`(?m)^.`).ReplaceAllString(shown, "    $0")
		if err := os.WriteFile("../../../README.md", []byte(strings.Replace(string(readme), sample, shown, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	shape := func(text string) string { return varies.ReplaceAllString(text, "~") }
	if want := strings.ReplaceAll("\n"+sample, "\n    ", "\n"); !strings.Contains(shape(story), shape(want)) {
		t.Errorf("README.md shows the demo as%s\nand it prints\n%s", want, story)
	}
}
