package inventory

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"gopkg.in/yaml.v3"
)

// maxReported bounds the problems reported for one cause that tends to repeat
// on every line.
const maxReported = 10

// noBreakSpace looks like a space and is none for YAML.
const noBreakSpace = '\u00A0'

// noBreakAfterKey finds one where YAML needs a space.
var noBreakAfterKey = regexp.MustCompile(`^ *(- *)?([\w-]+:|-)\x{00A0}`)

// decoded returns a text as UTF-8 without a byte order mark.
func decoded(text []byte) []byte {
	text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // it replaces invalid UTF-16, and has no error
	return text
}

// parse turns the text into the root nodes of its documents. It returns none
// after recording why.
func (d *document) parse(text []byte) []*yaml.Node {
	if len(text) > MaxSize {
		d.problem("", fmt.Sprintf("the file is larger than %d KiB", MaxSize>>10),
			"check that this is an inventory: it needs only a few lines")
		return nil
	}
	text = decoded(text)
	if !d.checkCharacters(text) {
		return nil
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var roots []*yaml.Node
	budget := aliasBudget(maxRepeated) // of all documents: they share their anchors
	for {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case err == nil && doc.Content[0].Tag == "!!null":
		case err == nil:
			if alias := budget.exceededBy(doc.Content[0], nil, 0); alias != nil {
				d.problemAt(alias, "", fmt.Sprintf("too many aliases: they repeat more than %d MiB", maxRepeated>>20), "write the values out without anchors")
				return nil
			}
			roots = append(roots, doc.Content[0])
		case !errors.Is(err, io.EOF):
			d.syntaxProblem(text, err)
			return nil
		case len(roots) == 0:
			d.problem("", "the file is empty", "write cluster: NAME and a list of controllers, or start with muster init")
			return nil
		default:
			return roots
		}
	}
}

// checkCharacters reports what YAML forbids in any text, with positions that
// the parser would not give. It says whether parsing makes sense.
func (d *document) checkCharacters(text []byte) bool {
	found := 0
	report := func(line, column int, what, hint string) {
		if found++; found <= maxReported {
			d.problems = append(d.problems, Problem{File: d.file, Line: line, Column: column, Text: what, Hint: hint})
		}
	}
	lines := bytes.Split(text, []byte("\n"))
	for i, line := range lines {
		line = bytes.TrimSuffix(line, []byte("\r"))
		content := bytes.TrimLeft(line, " \t")
		indent := line[:len(line)-len(content)]
		if tab := bytes.IndexByte(indent, '\t'); tab >= 0 && len(content) > 0 && content[0] != '#' {
			report(i+1, tab+1, "the line is indented with a tab", "write spaces: YAML does not allow tabs here")
		}
		if bytes.HasPrefix(line, []byte("```")) {
			report(i+1, 1, "the line marks code in Markdown", "remove the lines that start with ```")
		}
		if space := bytes.IndexRune(bytes.TrimLeft(line, " \t"), noBreakSpace); space == 0 {
			report(i+1, utf8.RuneCount(indent)+1, "the line is indented with a no-break space (U+00A0)", "write ordinary spaces")
		} else if at := noBreakAfterKey.FindIndex(line); at != nil {
			report(i+1, utf8.RuneCount(line[:at[1]]), "there is a no-break space (U+00A0)", "write an ordinary space")
		}
		column := 0
		for rest := line; len(rest) > 0; {
			r, size := utf8.DecodeRune(rest)
			column++
			switch {
			case r == utf8.RuneError && size == 1:
				report(i+1, column, "the text is not UTF-8", "save the file as UTF-8")
				size = len(rest) // what follows on this line is likely the same
			case r < ' ' && r != '\t', r == 0x7f:
				report(i+1, column, fmt.Sprintf("the control character U+%04X is not allowed", r), "remove it")
			}
			rest = rest[size:]
		}
	}
	return found == 0
}

// syntaxProblem records an error of the YAML parser, which starts with
// "yaml: " and usually names a line but never a column.
func (d *document) syntaxProblem(text []byte, err error) {
	message, line := strings.TrimPrefix(err.Error(), "yaml: "), 1
	if m := regexp.MustCompile(`^line (\d+): `).FindStringSubmatch(message); m != nil {
		message = message[len(m[0]):]
		if n, err := strconv.Atoi(m[1]); err == nil {
			line = n
		}
	}
	// yaml.v3 counts the lines of its scanner's errors from 1, but those of
	// its parser's from 0.
	if strings.HasPrefix(message, "did not find expected") {
		line++
	}
	if anchor, ok := strings.CutPrefix(message, "unknown anchor '"); ok {
		anchor, _, _ = strings.Cut(anchor, "'")
		before, _, _ := bytes.Cut(text, []byte("*"+anchor))
		line = bytes.Count(before, []byte("\n")) + 1
	}
	lines := bytes.Split(text, []byte("\n"))
	line = min(line, len(lines))
	if strings.HasPrefix(message, "did not find expected key") || strings.HasPrefix(message, "did not find expected '-'") {
		line = firstBadLine(lines, line, err)
	}
	hint := "check the indentation, colons and quotes around this line"
	if item := addressWithKeys(text); item > 0 {
		line, message, hint = item, "a plain address cannot have keys below it", `write this line as "- address: ADDRESS"`
	} else if bytes.Contains(lines[line-1], []byte("${")) {
		hint = `check the indentation and colons on this line, and write "${NAME}" in quotes inside { } or [ ]`
	}
	content := lines[line-1]
	d.problems = append(d.problems, Problem{
		File: d.file, Line: line, Column: len(content) - len(bytes.TrimLeft(content, " \t")) + 1,
		Text: "not valid YAML: " + printable(message), Hint: hint,
	})
}

// firstBadLine returns the line with which the text first has an error that yaml.v3 reports at the
// beginning of the enclosing block, in the line given.
func firstBadLine(lines [][]byte, given int, err error) int {
	return given + sort.Search(len(lines)-given, func(i int) bool {
		decoder := yaml.NewDecoder(bytes.NewReader(bytes.Join(lines[:given+i], []byte("\n"))))
		for {
			if found := decoder.Decode(new(yaml.Node)); found != nil {
				return found.Error() == err.Error()
			}
		}
	})
}

var addressAndKey = regexp.MustCompile(`(?m)^( *)- +["']?[\w.:-]*\w["']? *(?:#.*)?\r?\n( +)(?:internalAddress|name|server|ssh|zone):`)

// addressWithKeys returns the line of a host that is written as "- ADDRESS" and has keys below it, or 0.
// yaml.v3 reports the beginning of the list instead.
func addressWithKeys(text []byte) int {
	for _, m := range addressAndKey.FindAllSubmatchIndex(text, -1) {
		if itemIndent, keyIndent := m[3]-m[2], m[5]-m[4]; keyIndent > itemIndent {
			return bytes.Count(text[:m[0]], []byte("\n")) + 1
		}
	}
	return 0
}
