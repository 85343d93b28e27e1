package simulated

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestReadLineLeavesTheRestInThePipe(t *testing.T) {
	long := strings.Repeat("x", 200<<10) + "\n"
	for _, c := range []struct{ line, rest string }{{"a\n", "b\nc"}, {long, "rest"}, {"\n", ""}, {"no end", ""}, {"", ""}} {
		in, out, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			out.WriteString(c.line + c.rest)
			out.Close()
		}()
		line, isPipe := readLine(in)
		rest, err := io.ReadAll(in)
		if string(line) != c.line || string(rest) != c.rest || isPipe != (c.line != "") || err != nil {
			t.Errorf("%.20q: got %.20q, %v, and then %.20q, %v", c.line, line, isPipe, rest, err)
		}
		in.Close()
	}
}
