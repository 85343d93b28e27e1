package templates

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/coreos/go-systemd/v22/unit"
)

// Setting is one line of a unit: "Service/User=muster".
type Setting struct {
	Name  string // "Section/Option"
	Value string
}

const execStart = "Service/ExecStart"

// lineBreak continues a setting on the next line.
var lineBreak = regexp.MustCompile(` *\\\n *`)

// ReadUnit takes a unit apart: the words of its command line, and the other
// settings in their order. Comments and line breaks are lost. Variables are empty.
func ReadUnit(text string) (command []string, settings []Setting, err error) {
	options, err := unit.DeserializeOptions(strings.NewReader(text))
	if err != nil {
		return nil, nil, fmt.Errorf("read the unit: %w", err)
	}
	for _, o := range options {
		s := Setting{Name: o.Section + "/" + o.Name, Value: lineBreak.ReplaceAllString(o.Value, " ")}
		if s.Name != execStart {
			settings = append(settings, s)
			continue
		}
		if command, err = SplitCommand(s.Value, func(string) string { return "" }); err != nil {
			return nil, nil, fmt.Errorf("read the command line of the unit: %w", err)
		}
	}
	return command, settings, nil
}

// SplitCommand splits a command line into words and replaces variables as systemd does
// (systemd.service(5), "Command lines"). Of the specifiers it knows only %%.
func SplitCommand(line string, variable func(name string) string) ([]string, error) {
	words, err := SplitWords(line)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, w := range words {
		if name := wholeVariable.FindStringSubmatch(w); name != nil {
			all = append(all, strings.Fields(variable(name[1]))...)
			continue
		}
		all = append(all, dollar.ReplaceAllStringFunc(w, func(found string) string {
			if found == "$$" {
				return "$"
			}
			return variable(strings.Trim(found, "${}"))
		}))
	}
	return all, nil
}

var (
	wholeVariable = regexp.MustCompile(`^\$([A-Za-z_][A-Za-z0-9_]*)$`)
	dollar        = regexp.MustCompile(`\$\$|\$\{[A-Za-z_][A-Za-z0-9_]*\}`)
)

// SplitWords splits a value into words as systemd does (systemd.syntax(7), "Quoting"), and
// replaces %%.
func SplitWords(line string) ([]string, error) {
	line = strings.ReplaceAll(line, "\\\n", " ")
	var words []string
	for line = strings.TrimLeft(line, blanks); line != ""; line = strings.TrimLeft(line, blanks) {
		word, rest, err := cutWord(line)
		if err != nil {
			return nil, err
		}
		words, line = append(words, strings.ReplaceAll(word, "%%", "%")), rest
	}
	return words, nil
}

const blanks = " \t\n\r"

// cutWord returns the first word, without its quotes and escapes, and what follows it.
func cutWord(line string) (word, rest string, err error) {
	var b strings.Builder
	quote := byte(0)
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\':
			text, length := unescape(line[i+1:])
			b.WriteString(text)
			i += length
		case c == quote:
			quote = 0
		case quote != 0:
			b.WriteByte(c)
		case c == '"' || c == '\'':
			quote = c
		case strings.IndexByte(blanks, c) >= 0:
			return b.String(), line[i:], nil
		default:
			b.WriteByte(c)
		}
	}
	if quote != 0 {
		return "", "", errors.New("a quote is not closed")
	}
	return b.String(), "", nil
}

// unescape returns the text of an escape sequence after its backslash, and its length. An
// unknown sequence stays as it is.
func unescape(text string) (value string, length int) {
	if text == "" {
		return `\`, 0
	}
	if at := strings.IndexByte("abfnrtvs\\\"'", text[0]); at >= 0 {
		return "\a\b\f\n\r\t\v \\\"'"[at : at+1], 1
	}
	var digits int
	base, start := 16, 1
	switch text[0] {
	case 'x':
		digits = 2
	case 'u':
		digits = 4
	case 'U':
		digits = 8
	default:
		digits, base, start = 3, 8, 0
	}
	if len(text) < start+digits {
		return `\`, 0
	}
	code, err := strconv.ParseUint(text[start:start+digits], base, 32)
	switch {
	case err != nil || code == 0 || code > utf8.MaxRune:
		return `\`, 0
	case digits <= 3: // a byte
		return string([]byte{byte(code)}), start + digits
	}
	return string(rune(code)), start + digits
}
