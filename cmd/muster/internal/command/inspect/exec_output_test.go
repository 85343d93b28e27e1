package inspect

import (
	"slices"
	"testing"
)

func TestLinesAreShownAsOnATerminal(t *testing.T) {
	for _, c := range []struct{ writes, want []string }{
		{[]string{"one\ntw", "o\nno end"}, []string{"one\n", "two\n", "no end"}},
		{[]string{"(Reading ... \r(Reading ... 5%\r", "(Reading ... 9 files)\r", "\n"}, []string{"(Reading ... 9 files)\n"}},
		{[]string{"100 %\rö\n", "\r\n"}, []string{"ö00 %\n", "\n"}},
		{[]string{"\xff\n"}, []string{"\xff\n"}},
	} {
		var got []string
		w := lineWriter{print: func(line string) { got = append(got, line) }}
		for _, text := range c.writes {
			w.Write([]byte(text))
		}
		if w.flush(); !slices.Equal(got, c.want) {
			t.Errorf("%q is shown as %q, want %q", c.writes, got, c.want)
		}
	}
}
