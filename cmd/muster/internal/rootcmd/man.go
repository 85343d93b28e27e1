package rootcmd

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
)

// manOptions has what muster man works with.
type manOptions struct {
	io *terminal.Streams
}

func newManCommand(factory *cli.Factory) *cobra.Command {
	o := &manOptions{io: factory.IO}
	return &cobra.Command{
		Use:   "man DIR",
		Short: "write the manual pages",
		Long: `man writes a manual page (section 1) for every command to DIR: muster.1,
muster-apply.1 and so on, and those of musterd, musterctl and the inventory. It creates the directory if necessary.`,
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(cmd *cobra.Command, args []string) error { return o.run(cmd.Root(), args[0]) },
	}
}

func (o *manOptions) run(root *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create a directory for the pages: %w", err)
	}
	header := &doc.GenManHeader{Section: "1", Source: "muster", Manual: "muster", Date: sourceTime()}
	root.DisableAutoGenTag = true
	if err := doc.GenManTree(root, header, dir); err != nil {
		return fmt.Errorf("write the pages: %w", err)
	}
	if err := completePages(dir); err != nil {
		return fmt.Errorf("write the pages: %w", err)
	}
	pages, err := filepath.Glob(filepath.Join(dir, "muster*.[15]"))
	if err != nil {
		return err
	}
	fmt.Fprintf(o.io.Out, "%s: %s\n", dir, textfmt.Count(len(pages), "page"))
	return nil
}

// otherPages are those of the other programs and of the inventory.
//
//go:embed manpages
var otherPages embed.FS

// flagParagraph is how cobra writes a flag and its text, which a formatter would join.
var flagParagraph = regexp.MustCompile(`(?m)^(?:\.PP\n)?(\\fB-.*?)(?:\[=false\]|=|=""|=\[\])?\n\t`)

// completePages sets the flags apart from their texts, and adds otherPages.
func completePages(dir string) error {
	generated, err := filepath.Glob(filepath.Join(dir, "muster*.1"))
	if err != nil {
		return err
	}
	for _, path := range generated {
		page, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, flagParagraph.ReplaceAll(page, []byte(".TP\n$1\n")), 0o644); err != nil {
			return err
		}
	}
	for _, name := range []string{"musterd.1", "musterctl.1", "muster.yaml.5"} {
		page, err := otherPages.ReadFile("manpages/" + name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), page, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// sourceTime returns the commit time of the source, so that the same program
// writes the same pages. It is nil, which means now, if the time is unknown.
func sourceTime() *time.Time {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.time" {
			if t, err := time.Parse(time.RFC3339, s.Value); err == nil {
				return &t
			}
		}
	}
	return nil
}
