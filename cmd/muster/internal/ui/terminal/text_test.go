package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"
)

func TestTextWriter(t *testing.T) {
	for text, want := range map[string]string{
		"plain\ttext, ä €\n":                   "plain\ttext, ä €\n",
		"a title \x1b]0;owned\x07":             `a title \u001b]0;owned\u0007`,
		"clear \x1b[2J\x1b[H":                  `clear \u001b[2J\u001b[H`,
		"\x1b[0;33mof kubeadm\x1b[0m":          "\x1b[0;33mof kubeadm\x1b[0m",
		"hidden \x1b[8mtext":                   `hidden \u001b[8mtext`,
		"\x1b[31mred\x1b[0m \x1b[1mbold\x1b[m": "\x1b[31mred\x1b[0m \x1b[1mbold\x1b[m",
		"overwritten\rline\r\n":                `overwritten\u000dline` + "\n",
		"one byte \u009b2J, \u202ereversed":    `one byte \u009b2J, \u202ereversed`,
		"not UTF-8 \xff":                       "not UTF-8 \xff",
		"erased \x7f\b":                        `erased \u007f\u0008`,
	} {
		var out bytes.Buffer
		if n, err := fmt.Fprint(textWriter{out: &out}, text); err != nil || n != len(text) || out.String() != want {
			t.Errorf("%q is written as %q, want %q (%d, %v)", text, out.String(), want, n, err)
		}
	}
	// JSON has the same value.
	var out bytes.Buffer
	value, back := "\x1b[31m \u009b \x7f \u202e", ""
	if err := json.NewEncoder(textWriter{out: &out}).Encode(value); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(out.Bytes(), &back); err != nil || back != value {
		t.Errorf("%s is read as %q, want %q: %v", out.String(), back, value, err)
	}
}
