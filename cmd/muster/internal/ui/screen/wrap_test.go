package screen

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	command := func(text string) int {
		if strings.HasPrefix(text, "muster up") {
			return len("muster up")
		}
		return 0
	}
	for line, rows := range map[string]string{
		"hint: correct the file":    "hint:       |  correct   |  the file",
		"  fix: a row is full":      "  fix: a row|    is full",
		"run muster up, and wait":   "run         |  muster up,|  and wait",
		"hint: -f 'a b c'":          "hint: -f    |  'a b c'",
		"hint: longer-than-a-row a": "hint: longer|-than-a-row |  a",
		"Go on now? [y/N] ":         "Go on now?  |  [y/N] ",
		"a  b  c":                   "a  b  c",
	} {
		if got, want := Wrap(line, 12, command), strings.ReplaceAll(rows, "|", ""); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
