package textfmt

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// ReadableLine returns a line of the server's log, which is JSON, as text:
// "warn  health check failed  path=/readyz". Any other line stays as it is.
func ReadableLine(line string) string {
	fields, ok := logFields(line)
	if !ok {
		return line
	}
	var level, message string
	var rest strings.Builder
	for _, f := range fields {
		switch f.name {
		case "ts", "caller", "stacktrace": // the journal has the time
		case "level":
			level = f.text
		case "msg":
			message = f.text
		default:
			fmt.Fprintf(&rest, "  %s=%s", f.name, f.text)
		}
	}
	return fmt.Sprintf("%-5s %s%s", level, message, rest.String())
}

// logField is a field of a line of the log.
type logField struct{ name, text string }

// logFields returns the fields of a line in their order.
func logFields(line string) ([]logField, bool) {
	if !strings.HasPrefix(line, `{"`) {
		return nil, false
	}
	decoder := json.NewDecoder(strings.NewReader(line))
	if _, err := decoder.Token(); err != nil {
		return nil, false
	}
	var fields []logField
	hasMessage := false
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, false
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, false
		}
		f := logField{fmt.Sprint(name), string(value)}
		var text string
		if value[0] == '"' && json.Unmarshal(value, &text) == nil {
			f.text = text
			if f.name != "msg" && (text == "" || strings.ContainsAny(text, " \n\t\"")) {
				f.text = strconv.Quote(text)
			}
		}
		hasMessage = hasMessage || f.name == "msg"
		fields = append(fields, f)
	}
	return fields, hasMessage
}

// IsFailure reports whether a line of a log tells why a program failed.
func IsFailure(line string) bool {
	fields, ok := logFields(line)
	if !ok {
		return strings.HasPrefix(line, "error: ") || strings.HasPrefix(line, "panic: ")
	}
	for _, f := range fields {
		if f.name == "level" {
			return f.text == "error" || f.text == "fatal" || f.text == "panic"
		}
	}
	return false
}

// quoteWidth is two lines of a terminal.
const quoteWidth = 150

// CauseOfLine shortens a line of a log. In a chain of errors the cause stands last.
func CauseOfLine(line string) string {
	if fields, isJSON := logFields(line); isJSON {
		var parts []string
		for _, f := range fields {
			if f.name == "msg" || f.name == "error" || f.name == "err" {
				parts = append(parts, strings.Trim(f.text, `"`))
			}
		}
		line = strings.Join(parts, ": ")
	}
	for cut := ""; ; cut = "... " {
		_, cause, isChain := strings.Cut(line, ": ")
		if len(line) <= quoteWidth || !isChain {
			return cut + line
		}
		line = cause
	}
}
