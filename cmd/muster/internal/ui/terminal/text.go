package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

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
	if columns, _ := terminalSize(w); columns > 0 && w.commandLength != nil {
		return screen.Wrap(text, columns, w.commandLength)
	}
	return text
}

// fit returns a stream for messages, which are wrapped on a terminal.
func (a *app) fit(stream io.Writer) textWriter {
	return textWriter{out: raw(stream), wait: a.wait, commandLength: func(text string) int { return a.advice.Length(text) }}
}

// brief reports whether a stream gets the short forms of results. Scripts always get the complete ones.
func (a *app) brief(stream io.Writer) bool {
	return isTerminal(stream) && a.output == outputText && !a.wide
}

// shown returns a text as textWriter writes it.
func shown(text string) string {
	var b strings.Builder
	_, _ = textWriter{out: &b}.Write([]byte(text)) // never fails
	return b.String()
}

// isBidirectional reports whether a character changes the order of others on the screen.
func isBidirectional(r rune) bool {
	return r == 0x200e || r == 0x200f || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}

// raw returns the stream behind a textWriter, for output that is not text and for escape
// sequences of muster.
func raw(stream io.Writer) io.Writer {
	if w, ok := stream.(textWriter); ok {
		return w.out
	}
	return stream
}

// isTerminal reports whether a stream is a terminal.
func isTerminal(stream io.Writer) bool {
	f, ok := raw(stream).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// terminalSize returns zeros for another stream.
func terminalSize(stream io.Writer) (columns, lines int) {
	if f, ok := raw(stream).(*os.File); ok {
		columns, lines, _ = term.GetSize(int(f.Fd()))
	}
	return columns, lines
}

func terminalHeight(stream io.Writer) int {
	_, lines := terminalSize(stream)
	return lines
}

// colorsOn reports whether to color a stream. It follows the convention of no-color.org.
func (a *app) colorsOn(stream io.Writer) bool {
	return isTerminal(stream) && !a.noColor && os.Getenv("NO_COLOR") == ""
}

// canAskSecret reports whether askSecret reaches a person. It uses the terminal itself, as ssh does, so the
// standard input may be a file or a pipe. A run with no stream on the terminal, or in the background, is unattended.
func (a *app) canAskSecret() bool {
	if a.canPrompt() {
		return true
	}
	if !isTerminal(a.err) && !isTerminal(a.out) {
		return false
	}
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer tty.Close()
	foreground, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground == unix.Getpgrp()
}
