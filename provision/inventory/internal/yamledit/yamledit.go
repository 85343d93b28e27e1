// Package yamledit adds a value to a YAML file that a person has written. Comments, order,
// quotes and line ends remain.
package yamledit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// ErrForm means that the text has a form to which the value cannot be added, for example
// because an alias shares the mapping with another place.
var ErrForm = errors.New("the value cannot be added to this text")

// Add returns the text with a new value. The path leads to it from the root of a document:
// keys of mappings are strings, and positions in lists are ints. Documents without content
// do not count. Add creates the mappings that are missing. If it finds a single value
// instead of a mapping, this becomes the value of the key short in a new mapping.
func Add(text []byte, document int, path []any, value, short string) ([]byte, error) {
	before, nodes, err := parse(text)
	if err != nil {
		return nil, err
	}
	if document >= len(nodes) {
		return nil, ErrForm
	}
	want, ok := with(before[document], path, value, short)
	if !ok {
		return nil, ErrForm
	}
	before[document] = want
	n, rest := walk(nodes[document], path)
	for _, c := range changes(text, n, entry(rest, value), short) {
		after, _, err := parse(c)
		if err == nil && reflect.DeepEqual(after, before) {
			return c, nil
		}
	}
	return nil, ErrForm
}

// parse returns the values of all documents, and their nodes.
func parse(text []byte) ([]any, []*yaml.Node, error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var values []any
	var nodes []*yaml.Node
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return values, nodes, nil
		} else if err != nil {
			return nil, nil, fmt.Errorf("parse the file: %w", err)
		}
		var value any
		if err := document.Decode(&value); err != nil {
			return nil, nil, fmt.Errorf("parse the file: %w", err)
		}
		if value != nil {
			values, nodes = append(values, value), append(nodes, document.Content[0])
		}
	}
}

// with returns a copy of a value in which the path leads to the text. It fails if there is
// something already.
func with(in any, path []any, text, short string) (any, bool) {
	if len(path) == 0 {
		return text, in == nil
	}
	switch key := path[0].(type) {
	case int:
		list, ok := in.([]any)
		if !ok || key >= len(list) {
			return nil, false
		}
		list = append([]any(nil), list...)
		list[key], ok = with(list[key], path[1:], text, short)
		return list, ok
	case string:
		mapping := map[string]any{}
		switch in := in.(type) {
		case nil:
		case map[string]any:
			maps.Copy(mapping, in)
		case []any:
			return nil, false
		default:
			mapping[short] = in
		}
		var ok bool
		mapping[key], ok = with(mapping[key], path[1:], text, short)
		return mapping, ok
	}
	return nil, false
}

// walk follows the path as far as the document has it, and returns the rest.
func walk(n *yaml.Node, path []any) (*yaml.Node, []any) {
	for len(path) > 0 {
		var next *yaml.Node
		switch key := path[0].(type) {
		case int:
			if n.Kind == yaml.SequenceNode && key < len(n.Content) {
				next = n.Content[key]
			}
		case string:
			for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
				if n.Content[i].Value == key {
					next = n.Content[i+1]
				}
			}
		}
		if next == nil {
			break
		}
		n, path = next, path[1:]
	}
	return n, path
}

// entry returns the text of the new key and its value.
func entry(keys []any, value string) string {
	text := fmt.Sprintf("%q", value)
	for i := len(keys) - 1; i >= 0; i-- {
		text = fmt.Sprintf("%v: %s", keys[i], text)
		if i > 0 {
			text = "{" + text + "}"
		}
	}
	return text
}

// changes returns texts in which the entry may be part of the node, the best one first.
func changes(text []byte, n *yaml.Node, entry, short string) [][]byte {
	switch {
	case n.Tag == "!!null" && n.Value != "":
		start := min(offset(text, n.Line, n.Column), len(text)-len(n.Value))
		return [][]byte{replace(text, start, len(n.Value), "{"+entry+"}"), replace(text, start, len(n.Value), entry)}
	case n.Kind == yaml.ScalarNode:
		start := offset(text, n.Line, n.Column)
		for _, written := range []string{n.Value, `"` + n.Value + `"`, "'" + n.Value + "'"} {
			if bytes.HasPrefix(text[start:], []byte(written)) {
				inner := fmt.Sprintf("{%s: %s, %s}", short, written, entry)
				quoted := fmt.Sprintf("{%s: %q, %s}", short, n.Value, entry)
				return [][]byte{replace(text, start, len(written), inner), replace(text, start, len(written), quoted)}
			}
		}
	case n.Kind != yaml.MappingNode || len(n.Content) == 0:
	case n.Style&yaml.FlowStyle != 0:
		last := n.Content[len(n.Content)-1]
		start := offset(text, last.Line, last.Column)
		var found [][]byte
		for i := start; i < len(text) && len(found) < 4; i++ {
			if text[i] == '}' {
				found = append(found, replace(text, i, 0, ", "+entry))
			}
		}
		return append(found, replace(text, offset(text, n.Line, n.Column)+1, 0, entry+", "))
	default:
		return inBlock(text, n, entry)
	}
	return nil
}

// inBlock returns texts with the entry on a line of its own, after one of the others.
func inBlock(text []byte, n *yaml.Node, entry string) [][]byte {
	var found [][]byte
	for i := len(n.Content) - 2; i >= 0; i -= 2 {
		key := n.Content[i]
		start := offset(text, key.Line, key.Column)
		end := len(text)
		if length := bytes.IndexByte(text[start:], '\n'); length >= 0 {
			end = start + length
		}
		newline := "\n"
		if end > 0 && text[end-1] == '\r' {
			end, newline = end-1, "\r\n"
		}
		found = append(found, replace(text, end, 0, newline+strings.Repeat(" ", key.Column-1)+entry))
	}
	return found
}

// offset returns where a line and column, which start at 1, are in the text.
func offset(text []byte, line, column int) int {
	at := 0
	for ; line > 1; line-- {
		length := bytes.IndexByte(text[at:], '\n')
		if length < 0 {
			return len(text)
		}
		at += length + 1
	}
	for ; column > 1 && at < len(text); column-- {
		_, size := utf8.DecodeRune(text[at:])
		at += size
	}
	return at
}

func replace(text []byte, at, length int, with string) []byte {
	return bytes.Join([][]byte{text[:at], text[at+length:]}, []byte(with))
}
