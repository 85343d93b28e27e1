package rootcmd

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const helpWidth = 80

// wrapHelp makes the help of all commands fit helpWidth, and puts the examples after its first paragraph.
// Only that of muster itself lists the global flags.
func wrapHelp(root *cobra.Command) {
	usage := strings.NewReplacer(".FlagUsages", fmt.Sprint(".FlagUsagesWrapped ", helpWidth),
		".HasAvailableInheritedFlags", "false", ".HasExample", "false")
	root.SetUsageTemplate(usage.Replace(root.UsageTemplate()) +
		"{{if .HasParent}}\nmuster --help lists the global flags, such as --file and --output.\n{{end}}")
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		summary, details, _ := strings.Cut(cmp.Or(cmd.Long, cmd.Short), "\n\n")
		parts := []string{summary}
		if cmd.HasExample() {
			parts = append(parts, "Examples:\n"+cmd.Example)
		}
		if details != "" {
			parts = append(parts, details)
		}
		fmt.Fprint(cmd.OutOrStdout(), reflow(strings.Join(append(parts, cmd.UsageString()), "\n\n")))
	})
}

// margin matches what precedes the text of a line: spaces, a bullet, or the first column of a table.
var margin = regexp.MustCompile(`^( +(.*?  +|- |\d\. )?)?`)

// reflow moves the words beyond helpWidth to the next line of their paragraph.
func reflow(help string) string {
	lines := strings.Split(help, "\n")
	for i := 0; i < len(lines); i++ {
		if len(lines[i]) <= helpWidth {
			continue
		}
		indent := strings.Repeat(" ", len(margin.FindString(lines[i])))
		cut := strings.LastIndexByte(lines[i][:helpWidth+1], ' ')
		if cut <= len(indent) {
			continue
		}
		rest := indent + lines[i][cut+1:]
		if lines[i] = lines[i][:cut]; i+1 < len(lines) && lines[i+1] != "" && margin.FindString(lines[i+1]) == indent {
			lines[i+1] = rest + " " + lines[i+1][len(indent):]
		} else {
			lines = slices.Insert(lines, i+1, rest)
		}
	}
	return strings.Join(lines, "\n")
}
