// Package output prints the results of commands. A command passes each result as data and as
// text, and the Printer writes the form that --output has selected.
package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"gopkg.in/yaml.v3"
)

// The formats for programs. With any other format a Printer writes text.
const (
	JSON = "json"
	YAML = "yaml" // the same keys as JSON
)

// The formats for people.
const (
	Plain = "text"
	Wide  = "wide" // text with all details
	HTML  = "html" // only for status
)

// Text writes the form of a result that people read. It is called only if that form is wanted.
type Text func(io.Writer)

// Textf returns the Text of a format and its arguments.
func Textf(format string, args ...any) Text {
	return func(w io.Writer) { fmt.Fprintf(w, format, args...) }
}

// Printer writes each result with one write, and is safe for concurrent use. If the data or the
// text of a result is nil, nothing is written in that form.
type Printer struct {
	Format   string
	Out, Err io.Writer
	// Edit changes each text before it is written, unless it is nil.
	Edit func(string) string

	mu sync.Mutex
}

// Line prints a result as one line of JSON, or as one of several YAML documents.
func (p *Printer) Line(data any, text Text) error {
	switch p.Format {
	case JSON:
		return p.data(data, json.Marshal)
	case YAML:
		return p.data(data, func(data any) ([]byte, error) {
			document, err := marshalYAML(data)
			return append([]byte("---\n"), document...), err
		})
	}
	return p.text(p.Out, text)
}

// Document prints the only result of a command, as indented JSON or as YAML.
func (p *Printer) Document(data any, text Text) error {
	switch p.Format {
	case JSON:
		return p.data(data, marshalIndented)
	case YAML:
		return p.data(data, marshalYAML)
	}
	return p.text(p.Out, text)
}

// Notice prints what accompanies a result, such as a plan or an error: as one line of JSON, and
// in all other formats as text on standard error.
func (p *Printer) Notice(data any, text Text) error {
	if p.Format == JSON {
		return p.data(data, json.Marshal)
	}
	return p.text(p.Err, text)
}

func (p *Printer) data(data any, marshal func(any) ([]byte, error)) error {
	if data == nil {
		return nil
	}
	encoded, err := marshal(data)
	if err != nil {
		return fmt.Errorf("print the result: %w", err)
	}
	return p.write(p.Out, append(encoded, '\n'))
}

func (p *Printer) text(to io.Writer, text Text) error {
	if text == nil {
		return nil
	}
	var b bytes.Buffer
	text(&b)
	if p.Edit != nil {
		return p.write(to, []byte(p.Edit(b.String())))
	}
	return p.write(to, b.Bytes())
}

func (p *Printer) write(to io.Writer, content []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := to.Write(content)
	return err
}

func marshalIndented(data any) ([]byte, error) { return json.MarshalIndent(data, "", "  ") }

// marshalYAML converts JSON, so that the keys and their order are the same.
func marshalYAML(data any) ([]byte, error) {
	text, err := marshalIndented(data)
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	blockStyle(&document)
	text, err = yaml.Marshal(&document)
	return bytes.TrimSuffix(text, []byte("\n")), err
}

// blockStyle removes the braces and quotes of JSON.
func blockStyle(n *yaml.Node) {
	n.Style = 0
	for _, inner := range n.Content {
		blockStyle(inner)
	}
}
