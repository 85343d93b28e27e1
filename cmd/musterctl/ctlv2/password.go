package ctlv2

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// askPassword reads a password without echo from the terminal, or a line from other
// standard input.
func askPassword(prompt string) (string, error) {
	fmt.Print(prompt)
	defer fmt.Println()
	if fd := int(os.Stdin.Fd()); term.IsTerminal(fd) {
		password, err := term.ReadPassword(fd)
		return strings.TrimSpace(string(password)), err
	}
	var line []byte
	for next := make([]byte, 1); ; { // no more than the line: a second question may follow
		n, err := os.Stdin.Read(next)
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		if n == 0 || next[0] == '\n' {
			return strings.TrimSpace(string(line)), nil
		}
		line = append(line, next[0])
	}
}
