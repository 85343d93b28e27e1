package manual

import (
	"regexp"
	"strings"
)

var escapeSequence = regexp.MustCompile(`\x1b7.*?\x1b8|\x1b\[[\d;?]*[A-Za-z]|\r`)

// OnScreen returns the text that stays on a terminal, without the lines that a live display has overwritten.
func OnScreen(output string) (kept string) {
	for i, part := range strings.Split(output, "\x1b[A") {
		if i > 0 {
			kept = kept[:strings.LastIndex(kept[:max(0, strings.LastIndex(kept, "\n"))], "\n")+1]
		}
		kept += part
	}
	return escapeSequence.ReplaceAllString(kept, "")
}
