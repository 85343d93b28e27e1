package inventory

import (
	"encoding"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// Limits of a document, which aliases could otherwise exceed without end.
const (
	maxNodes = 200_000
	maxDepth = 20
	// maxProblems ends the list of unknown keys.
	maxProblems = 100
)

// decode fills the cluster from the root node and records every problem and
// the position of every field on its way.
func (d *document) decode(root *yaml.Node, c *Cluster) {
	d.fields = map[string]*yaml.Node{}
	d.bad = map[string]bool{}
	d.value(root, "", reflect.ValueOf(c).Elem(), 0)
}

// value decodes one node into v, which decides what is expected.
func (d *document) value(n *yaml.Node, field string, v reflect.Value, depth int) {
	if d.visited++; d.visited > maxNodes || depth > maxDepth {
		if d.visited == maxNodes+1 || depth > maxDepth {
			d.unreadable(n, field, "is nested too deeply or uses too many aliases", "write the values out without anchors")
		}
		return
	}
	d.fields[field] = n
	if n.Kind == yaml.AliasNode {
		// The problem of an alias is shown where it is used: that is the line
		// the field's path leads to.
		aliased := *n.Alias
		aliased.Line, aliased.Column = n.Line, n.Column
		n = &aliased
	}
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		d.unreadable(n, field, "has no value", "write one, or remove the line")
		return
	}
	if text, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		d.text(n, field, text)
		if v.IsZero() && !d.bad[field] {
			d.unreadable(n, field, "is zero", "write a longer duration, or remove the line to use the default")
		}
		return
	}
	if field == backupRecipient && n.Kind == yaml.SequenceNode { // the field stays a string, so that a Backup can be compared
		v = reflect.ValueOf(&d.recipients).Elem()
	}
	switch v.Kind() {
	case reflect.Struct:
		d.object(n, field, v, depth)
	case reflect.Slice:
		d.list(n, field, v, depth)
	case reflect.Map:
		d.stringMap(n, field, v, depth)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.value(n, field, v.Elem(), depth+1)
	case reflect.Int:
		d.integer(n, field, v)
	case reflect.Bool:
		d.boolean(n, field, v)
	default:
		read := d.scalar
		if v.Type() == reflect.TypeFor[Script]() {
			read = d.literal
		}
		if s, ok := read(n, field); ok {
			v.SetString(s)
		}
	}
}

func (d *document) unreadable(n *yaml.Node, field, text, hint string) {
	d.problemAt(n, field, text, hint)
	d.bad[field] = true
}

func (d *document) object(n *yaml.Node, field string, v reflect.Value, depth int) {
	if address := addressOf(v.Addr().Interface()); address != nil && n.Kind == yaml.ScalarNode {
		if s, ok := d.scalar(n, field); ok {
			*address = s
			d.fields[join(field, "address")] = n
		}
		return
	}
	if n.Kind != yaml.MappingNode {
		d.unreadable(n, field, "is "+kindName(n)+", but must be a mapping", `write "key: value" lines`)
		return
	}
	known := keysOf(v.Type())
	first := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		path := join(field, printable(key.Value))
		index, ok := known[key.Value]
		switch line, repeated := first[key.Value]; {
		case !ok && len(d.problems) > maxProblems: // the search for a similar name is slow
		case !ok && len(d.problems) == maxProblems:
			d.problemAt(key, path, "is not a known key, and further ones are not listed", "check that this is an inventory")
		case !ok:
			text, hint := unknownKey(field, key.Value, known)
			d.problemAt(key, path, text, hint)
		case repeated:
			d.problemAt(key, path, fmt.Sprintf("appears twice, first on line %d", line), "merge the two, or remove one")
		default:
			first[key.Value] = key.Line
			if !isNull(value) {
				d.value(value, path, v.Field(index), depth+1)
			}
		}
	}
}

// isNull reports whether a value is written as null or ~, as Terraform does for a key that is not
// set. A key with nothing after it is more likely a mistake.
func isNull(n *yaml.Node) bool {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n.Tag == "!!null" && n.Value != ""
}

// addressOf is the address of a machine, which may be written as that alone.
func addressOf(machine any) *string {
	switch m := machine.(type) {
	case *Host:
		return &m.Address
	case *APIServer:
		return &m.Address
	}
	return nil
}

func (d *document) list(n *yaml.Node, field string, v reflect.Value, depth int) {
	if n.Kind != yaml.SequenceNode {
		d.unreadable(n, field, "is "+kindName(n)+", but must be a list", `write one "- " line for each`)
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, item := range n.Content {
		d.value(item, element(field, i), v.Index(i), depth+1)
	}
}

func (d *document) stringMap(n *yaml.Node, field string, v reflect.Value, depth int) {
	if n.Kind != yaml.MappingNode {
		d.unreadable(n, field, "is "+kindName(n)+", but must be a mapping", `write "name: value" lines`)
		return
	}
	v.Set(reflect.MakeMap(v.Type()))
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		path := join(field, printable(key.Value))
		if earlier := v.MapIndex(reflect.ValueOf(key.Value)); earlier.IsValid() {
			d.problemAt(key, path, "appears twice", "remove one of the two")
			continue
		}
		if isNull(n.Content[i+1]) {
			continue
		}
		item := reflect.New(v.Type().Elem()).Elem()
		d.value(n.Content[i+1], path, item, depth+1)
		v.SetMapIndex(reflect.ValueOf(key.Value), item)
	}
}

func (d *document) text(n *yaml.Node, field string, into encoding.TextUnmarshaler) {
	s, ok := d.scalar(n, field)
	if !ok {
		return
	}
	if err := into.UnmarshalText([]byte(s)); err != nil {
		d.unreadable(n, field, fmt.Sprintf("%q is %s", printable(s), err), "write a number and a unit, such as 365d or 10y")
	}
}

// mayBeZero are the numbers for which 0 is a value or the default.
var mayBeZero = []string{"backup.minFreePercent", "backup.keepDaily", "backup.keepMonthly"}

// integer refuses 0 for any other number, where it stands for "not given" from here on.
func (d *document) integer(n *yaml.Node, field string, v reflect.Value) {
	s, ok := d.scalar(n, field)
	if !ok {
		return
	}
	i, err := strconv.Atoi(s)
	switch {
	case err != nil:
		d.unreadable(n, field, fmt.Sprintf("%q is not a number", printable(s)), "write digits only")
		return
	case i == 0 && strings.HasSuffix(strings.ToLower(field), "port"):
		d.unreadable(n, field, "0 is not a port", "write a number from 1 to 65535, or remove the line")
		return
	case i == 0 && !slices.Contains(mayBeZero, field):
		d.unreadable(n, field, "is 0", "write 1 or more, or remove the line")
		return
	}
	v.SetInt(int64(i))
}

func (d *document) boolean(n *yaml.Node, field string, v reflect.Value) {
	s, ok := d.scalar(n, field)
	switch {
	case !ok:
	case !slices.Contains([]string{"true", "True", "TRUE", "false", "False", "FALSE"}, s): // as YAML 1.2 has them
		d.unreadable(n, field, fmt.Sprintf("%q is neither true nor false", printable(s)), "write true, or remove the line")
	default:
		v.SetBool(strings.EqualFold(s, "true"))
	}
}

// scalar returns the text of a scalar with its variables replaced.
func (d *document) scalar(n *yaml.Node, field string) (string, bool) {
	return d.single(n, field, func(s string) (string, error) { return expand(s, d.lookupEnv) })
}

// literal returns the text of a scalar as it is.
func (d *document) literal(n *yaml.Node, field string) (string, bool) {
	return d.single(n, field, func(s string) (string, error) { return s, nil })
}

func (d *document) single(n *yaml.Node, field string, read func(string) (string, error)) (string, bool) {
	if n.Kind != yaml.ScalarNode {
		fix := "write one value"
		if n.Kind == yaml.MappingNode && len(n.Content) == 2 && strings.Contains(n.Content[0].Value, " ") {
			fix = `write the value in quotes, because it contains ": "`
		}
		d.unreadable(n, field, "is "+kindName(n)+", but must be a single value", fix)
		return "", false
	}
	s, err := read(n.Value)
	if err != nil {
		d.unreadable(n, field, err.Error(), "set the variable before you run muster, or write ${NAME:-default}")
		return "", false
	}
	if s == "" {
		d.unreadable(n, field, "is empty", "write a value, or remove the line")
		return "", false
	}
	return s, true
}

// variable finds references. After another dollar sign it is literal text.
var variable = regexp.MustCompile(`\$?\$\{[^}]*\}`)

// variableName is POSIX's idea of a name in the environment.
var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// expand replaces ${NAME} and ${NAME:-default} in s. As in a shell, the
// default also stands in for a variable that is set and empty. $${ is ${.
func expand(s string, lookup func(string) (string, bool)) (string, error) {
	var failure error
	fail := func(text string) string {
		if failure == nil {
			failure = fmt.Errorf("%s", text)
		}
		return ""
	}
	result := variable.ReplaceAllStringFunc(s, func(reference string) string {
		if strings.HasPrefix(reference, "$$") {
			return reference[1:]
		}
		name, fallback, hasFallback := strings.Cut(reference[2:len(reference)-1], ":-")
		if !variableName.MatchString(name) {
			return fail(fmt.Sprintf("%q is not a variable name", printable(name)))
		}
		value, found := lookup(name)
		switch {
		case value != "":
			return value
		case hasFallback:
			return fallback
		case found:
			return fail(fmt.Sprintf("the environment variable %s is empty", name))
		}
		return fail(fmt.Sprintf("the environment variable %s is not set", name))
	})
	return result, failure
}

// keysOf maps the YAML key of each field of a struct to the field's index.
func keysOf(t reflect.Type) map[string]int {
	keys := map[string]int{}
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			continue
		}
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("yaml"), ",")
		keys[name] = i
	}
	return keys
}

func kindName(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	default:
		return "a single value"
	}
}

// printable returns s fit for a one-line message: short, and without
// characters that would move the cursor.
func printable(s string) string { return printableUpTo(s, 60) }

// printablePath leaves room for the directory of the inventory before the name of a file.
func printablePath(path string) string { return printableUpTo(path, 200) }

func printableUpTo(s string, longest int) string {
	s = strings.Map(func(r rune) rune {
		if strconv.IsPrint(r) {
			return r
		}
		return '?'
	}, s)
	if runes := []rune(s); len(runes) > longest {
		return string(runes[:longest]) + "..."
	}
	return s
}
