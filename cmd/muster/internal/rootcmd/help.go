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

// wrapHelp makes the help of all commands fit helpWidth. Only that of muster itself lists the global flags.
func wrapHelp(root *cobra.Command) {
	usage := strings.NewReplacer(".FlagUsages", fmt.Sprint(".FlagUsagesWrapped ", helpWidth), ".HasAvailableInheritedFlags", "false")
	root.SetUsageTemplate(usage.Replace(root.UsageTemplate()) +
		"{{if .HasParent}}\nmuster --help lists the global flags, such as --file and --output.\n{{end}}")
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		fmt.Fprint(cmd.OutOrStdout(), reflow(cmp.Or(cmd.Long, cmd.Short)+"\n\n"+cmd.UsageString()))
	})
}

// margin matches what precedes the text of a line: spaces, a bullet, or the first column of a table.
var margin = regexp.MustCompile(`^( +(.*?  +|- |\d\. )?)?`)

// isQuotedExample reports a command that a line break would split into two.
func isQuotedExample(line string) bool {
	return strings.HasPrefix(line, "    muster ") && strings.HasSuffix(line, "'")
}

// reflow moves the words beyond helpWidth to the next line of their paragraph.
func reflow(help string) string {
	lines := strings.Split(help, "\n")
	for i := 0; i < len(lines); i++ {
		if len(lines[i]) <= helpWidth || isQuotedExample(lines[i]) {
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
