package output

import (
	"bytes"
	"errors"
	"testing"
)

func TestPrinter(t *testing.T) {
	data := struct {
		Name  string `json:"name"`
		Hosts []int  `json:"hosts"`
	}{"prod", []int{1}}
	const line, document = `{"name":"prod","hosts":[1]}` + "\n", "name: prod\nhosts:\n    - 1\n"
	for _, c := range []struct {
		format      string
		method      func(*Printer, any, Text) error
		out, errOut string
	}{
		{"text", (*Printer).Line, "prod\n", ""},
		{"wide", (*Printer).Document, "prod\n", ""},
		{"text", (*Printer).Notice, "", "prod\n"},
		{JSON, (*Printer).Line, line, ""},
		{JSON, (*Printer).Document, "{\n  \"name\": \"prod\",\n  \"hosts\": [\n    1\n  ]\n}\n", ""},
		{JSON, (*Printer).Notice, line, ""},
		{YAML, (*Printer).Line, "---\n" + document, ""},
		{YAML, (*Printer).Document, document, ""},
		{YAML, (*Printer).Notice, "", "prod\n"},
	} {
		var out, errOut bytes.Buffer
		p := &Printer{Format: c.format, Out: &out, Err: &errOut}
		err := errors.Join(c.method(p, nil, nil), c.method(p, data, Textf("%s\n", data.Name)))
		if err != nil || out.String() != c.out || errOut.String() != c.errOut {
			t.Errorf("%s: printed %q and %q, want %q and %q (%v)", c.format, &out, &errOut, c.out, c.errOut, err)
		}
	}
}
