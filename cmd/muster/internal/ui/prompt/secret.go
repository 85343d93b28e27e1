package prompt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"muster/cmd/muster/internal/ui/terminal"
)

// CanAskSecret reports whether AskSecret reaches a person. It uses the terminal itself, as ssh does, so the
// standard input may be a file or a pipe. A run with no stream on the terminal, or in the background, is unattended.
func (p *Prompter) CanAskSecret() bool {
	if p.CanPrompt() {
		return true
	}
	if !terminal.IsTerminal(p.io.Err) && !terminal.IsTerminal(p.io.Out) {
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

// AskSecret prompts on the terminal without echo. It pauses the live display and
// leaves the cursor where it was. When the context ends first, it restores the
// terminal.
func (p *Prompter) AskSecret(ctx context.Context, question string) ([]byte, error) {
	p.Question.Lock()
	defer p.Question.Unlock()
	p.io.Screen.Lock()
	defer p.io.Screen.Unlock()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	p.io.Wait.Reset()
	defer p.io.Wait.Reset()
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the terminal: %w", err)
	}
	defer tty.Close()
	fd := int(tty.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return nil, fmt.Errorf("read the terminal state: %w", err)
	}
	question = terminal.Escape(question) + ": " // a server may have written it
	fmt.Fprint(tty, question)
	secret, err := answer(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if ctx.Err() != nil {
		err = errors.Join(err, term.Restore(fd, before))
	}
	columns, _ := terminal.Size(tty)
	fmt.Fprint(tty, "\r\x1b[K", strings.Repeat("\x1b[A\x1b[K", screenLines(question, columns)-1))
	return secret, err
}

// screenLines counts the lines of a text on a terminal, whose width is 0 if it is unknown.
func screenLines(text string, columns int) (lines int) {
	for line := range strings.SplitSeq(text, "\n") {
		lines++
		if columns > 0 {
			lines += max(0, utf8.RuneCountInString(line)-1) / columns
		}
	}
	return lines
}
