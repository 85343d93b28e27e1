package terminal

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"muster/cmd/muster/internal/ui/screen"
)

// textWriter writes text, parts of which come from hosts. It shows control characters as
// \u001b, because they could change the terminal or hide other output. Basic colors
// remain, which muster and kubeadm use.
type textWriter struct {
	out io.Writer
	// commandLength is as in screen.Wrap. It is nil for data, whose lines must stay as they are.
	commandLength func(string) int
	wait          *screen.Wait
}

// color is an escape sequence that sets one of the basic colors, bold, faint or none.
var color = regexp.MustCompile(`^\x1b\[(([01];)?([0-2]|3[0-79]))?m`)

// Write implements io.Writer.
func (w textWriter) Write(p []byte) (int, error) {
	var b bytes.Buffer
	for rest := p; len(rest) > 0; {
		if sequence := color.Find(rest); sequence != nil {
			b.Write(sequence)
			rest = rest[len(sequence):]
			continue
		}
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == '\r' && bytes.HasPrefix(rest, []byte("\r\n")): // a line end of Windows
		case r != '\n' && r != '\t' && r < ' ', r >= 0x7f && r < 0xa0, isBidirectional(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.Write(rest[:size])
		}
		rest = rest[size:]
	}
	text := b.String()
	if _, err := w.wait.Pass(w.out, []byte(w.wrap(text))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w textWriter) wrap(text string) string {
	if columns, _ := Size(w); columns > 0 && w.commandLength != nil {
		return screen.Wrap(text, columns, w.commandLength)
	}
	return text
}

// Escape returns a text as textWriter writes it.
func Escape(text string) string {
	var b strings.Builder
	_, _ = textWriter{out: &b}.Write([]byte(text)) // never fails
	return b.String()
}

// isBidirectional reports whether a character changes the order of others on the screen.
func isBidirectional(r rune) bool {
	return r == 0x200e || r == 0x200f || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}
