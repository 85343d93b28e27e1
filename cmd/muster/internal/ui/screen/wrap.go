// Package screen fits output to a terminal: it wraps lines, and shows what a silent command waits for.
package screen

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

var (
	colorCode = regexp.MustCompile(`\x1b\[[\d;]*m`)
	// label is the number of a point, or the label in the form of a question.
	label = regexp.MustCompile(`^\d+\. |^[a-z]+:  +`)
	// word keeps a quoted argument whole, because further spaces would change its meaning.
	word = regexp.MustCompile(`^(?:(?:'[^']*'|"[^"]*")(?:\\.|'[^']*'|"[^"]*"|[^ ])*|[^ ]+)`)
)

// hang is how much further than its first row the other rows of a line are indented.
const hang = 2

// Wrap makes a terminal break the lines of a text between words, with a hanging indent. It fills a row
// with spaces, because a newline would cut a command that is pasted. commandLength returns the length
// of the command that a text begins with, or 0. A command that fits one row is not broken.
func Wrap(text string, columns int, commandLength func(string) int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if width(line) > columns {
			lines[i] = wrapLine(line, columns, commandLength)
		}
	}
	return strings.Join(lines, "\n")
}

func wrapLine(line string, columns int, commandLength func(string) int) string {
	var b strings.Builder
	indent, column := min(spacesOf(line)+max(hang, len(label.FindString(line[spacesOf(line):]))), columns/2), 0
	for rest := line; strings.Trim(rest, " ") != ""; {
		gap := spacesOf(rest)
		rest = rest[gap:]
		piece := word.FindString(rest)
		if end := commandLength(rest); end > 0 {
			punctuation, _, _ := strings.Cut(rest[end:], " ")
			if whole := rest[:end] + punctuation; indent+width(whole) <= columns {
				piece = whole
			}
		}
		fitsHere, fitsBelow := column+gap+width(piece) <= columns, indent+width(piece) <= columns
		if !fitsHere && fitsBelow && column > 0 {
			gap = columns - column + indent
		}
		b.WriteString(strings.Repeat(" ", gap) + piece)
		column = (column+gap+width(piece)-1)%columns + 1 // a full row is left only with the next character
		rest = rest[len(piece):]
	}
	return b.String() + line[len(strings.TrimRight(line, " ")):] // the space after a question
}

func spacesOf(text string) int { return len(text) - len(strings.TrimLeft(text, " ")) }

func width(text string) int { return utf8.RuneCountInString(colorCode.ReplaceAllString(text, "")) }
