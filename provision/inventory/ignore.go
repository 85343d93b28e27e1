package inventory

import (
	"fmt"
	"slices"
	"strings"
)

var ignorable = []string{"no-remote-backup", "ca-key-copy", "ca-key-missing", "no-renewal", "no-alerts", "no-kubernetes-keys", "in-memory"}

// Ignores reports whether the inventory turns off the warning with a code.
func (c *Cluster) Ignores(code string) bool { return slices.Contains(c.IgnoreWarnings, code) }

func (d *document) checkIgnored(codes []string) {
	for i, code := range codes {
		if field := element("ignoreWarnings", i); d.given(field) && !slices.Contains(ignorable, code) {
			d.problem(field, fmt.Sprintf("%q is not a warning that can be turned off", printable(code)), "write one of "+strings.Join(ignorable, ", "))
		}
	}
}
