package terminal

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Raw returns the stream behind a textWriter, for output that is not text and for escape
// sequences of muster.
func Raw(stream io.Writer) io.Writer {
	if w, ok := stream.(textWriter); ok {
		return w.out
	}
	return stream
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream io.Writer) bool {
	f, ok := Raw(stream).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Size returns the size of a terminal, and zeros for another stream.
func Size(stream io.Writer) (columns, lines int) {
	if f, ok := Raw(stream).(*os.File); ok {
		columns, lines, _ = term.GetSize(int(f.Fd()))
	}
	return columns, lines
}

// Height returns the number of lines of a terminal, or 0 for another stream.
func Height(stream io.Writer) int {
	_, lines := Size(stream)
	return lines
}

// ClearScreen moves the cursor to the upper left corner and clears the screen.
const ClearScreen = "\x1b[H\x1b[J"
