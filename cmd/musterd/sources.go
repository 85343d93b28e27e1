package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	yamlv2 "go.yaml.in/yaml/v2"
	"gopkg.in/yaml.v3"

	"muster/kvserver/hint"
)

const variablePrefix = "ETCD_"

// Each of these in the environment turns the default of its flag on. muster sets them
// in its unit and its image: etcd would refuse the flag, and an ETCD_ variable
// would conflict with the flag in an inventory.
const (
	autoDisarmDefault = "MUSTERD_AUTO_DISARM_NOSPACE=true"
	handOverDefault   = "MUSTERD_HAND_OVER_WHEN_SLOW=true"
	redirectDefault   = "MUSTERD_REDIRECT_WHEN_SLOW=true"
	compactDefault    = "MUSTERD_COMPACT_NEAR_QUOTA=true"
)

// fileNamed returns the configuration file, which a flag or the environment
// may name.
func (o *options) fileNamed(environment []string) string {
	if o.configFile != "" {
		return o.configFile
	}
	for _, pair := range environment {
		if path, named := strings.CutPrefix(pair, variablePrefix+"CONFIG_FILE="); named {
			return path
		}
	}
	return ""
}

// fromEnvironment sets flags from ETCD_NAME and the like. As in etcd a
// variable and a flag for the same setting are a conflict.
func (o *options) fromEnvironment(set *flag.FlagSet, environment []string) error {
	byFlag := given(set)
	for _, pair := range slices.Sorted(slices.Values(environment)) {
		key, value, _ := strings.Cut(pair, "=")
		name, ours := strings.CutPrefix(key, variablePrefix)
		if !ours {
			continue
		}
		name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
		switch {
		case name == "version" || name == "check-start" || set.Lookup(name) == nil:
			o.note("environment variable %s does not match any musterd flag; ignored", key)
		case slices.Contains(byFlag, name):
			return hint.Add(fmt.Errorf("environment variable %s and flag --%s are both set", key, name), "unset the variable or remove the flag")
		case value != "":
			if err := set.Set(name, value); err != nil {
				return fmt.Errorf("environment variable %s=%q: %w", key, value, err)
			}
		}
	}
	return nil
}

// sections are the sections of etcd's configuration file, each with the flags for
// its keys. A key that is not listed stands for the flag with the section's prefix
// and that name.
var sections = map[string]struct {
	prefix string
	keys   map[string]string
	parts  []string // sections inside of the section, which need no prefix of their own
}{
	"client-transport-security": {"", map[string]string{
		"allowed-hostname": "client-cert-allowed-hostname",
		"crl-file":         "client-crl-file",
	}, nil},
	"peer-transport-security": {"peer-", map[string]string{
		"allowed-cn":       "peer-cert-allowed-cn",
		"allowed-hostname": "peer-cert-allowed-hostname",
	}, nil},
	"socket-options":   {"socket-", nil, nil},
	"discovery-config": {"discovery-", map[string]string{"username": "discovery-user"}, []string{"client", "secure", "auth"}},
}

// fromFile reads settings in the format of etcd's configuration file. Flags
// that were passed as well are ignored.
func fromFile(path string, given []string) (*options, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read --config-file: %w", err)
	}
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return nil, fmt.Errorf("read --config-file %s: %w", path, err)
	}
	o := newOptions()
	o.note("all settings come from %s; other flags and environment variables are ignored", path)
	for _, name := range given {
		if name != "config-file" {
			o.note("--%s is ignored: all settings come from %s", name, path)
		}
	}
	if len(document.Content) == 0 {
		return o, nil
	}
	file := settingsFile{path, o.flags(), o.note, map[visit]bool{}}
	return o, file.read("", document.Content[0], file.top)
}

type settingsFile struct {
	path string
	set  *flag.FlagSet
	note func(format string, args ...any)
	seen map[visit]bool
}

// visit is the reading of a mapping for a section. Aliases could repeat it without end.
type visit struct {
	section string
	mapping *yaml.Node
}

// read calls take for every setting of a mapping. Without any it can be empty.
func (f settingsFile) read(section string, mapping *yaml.Node, take func(key, value *yaml.Node) error) error {
	line := mapping.Line
	if mapping.Kind == yaml.AliasNode {
		mapping = mapping.Alias
	}
	if mapping.Kind == yaml.ScalarNode && mapping.Tag == "!!null" {
		return nil
	}
	if mapping.Kind != yaml.MappingNode {
		return fmt.Errorf("%s:%d: expected a mapping of settings", f.path, mapping.Line)
	}
	if f.seen[visit{section, mapping}] {
		return hint.Add(fmt.Errorf("%s:%d: an alias repeats settings of %s", f.path, line, section), "remove it")
	}
	f.seen[visit{section, mapping}] = true
	var errs []error
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		errs = append(errs, take(mapping.Content[i], mapping.Content[i+1]))
	}
	return errors.Join(errs...)
}

func (f settingsFile) top(key, value *yaml.Node) error {
	section, isSection := sections[key.Value]
	if !isSection {
		return f.assign(key.Value, key, value, names(f.set, ""))
	}
	known := slices.Concat(slices.Sorted(maps.Keys(section.keys)), section.parts)
	if section.prefix == "" {
		known = append(known, names(f.set, "peer-")...) // the two sections for certificates have the same keys
	} else {
		known = append(known, names(f.set, section.prefix)...)
	}
	title := key.Value
	var within func(key, value *yaml.Node) error
	within = func(key, value *yaml.Node) error {
		if slices.Contains(section.parts, key.Value) {
			return f.read(title, value, within) // a part of the section, such as client
		}
		if key.Value == "peer-client-cert-auth" { // many guides have it
			f.note("%s:%d: %s is ignored, as in etcd; in this section the setting is client-cert-auth", f.path, key.Line, key.Value)
			return nil
		}
		name, other := section.keys[key.Value]
		if !other {
			name = section.prefix + key.Value
		}
		return f.assign(name, key, value, known)
	}
	return f.read(title, value, within)
}

// assign sets the flag called name. known are the valid keys, for a hint.
func (f settingsFile) assign(name string, key, value *yaml.Node, known []string) error {
	setting := f.set.Lookup(name)
	if setting == nil {
		return fmt.Errorf("%s:%d: %w", f.path, key.Line, unknownName("setting ", key.Value, known))
	}
	if value.Kind == yaml.AliasNode {
		value = value.Alias
	}
	var given string
	switch value.Kind {
	case yaml.ScalarNode:
		var ok bool
		if given, ok = scalar(value, setting.Value.(watched).Value); !ok { // as in etcd, a key without a value leaves the default
			return nil
		}
	case yaml.SequenceNode:
		items := make([]string, len(value.Content))
		for i, item := range value.Content {
			if item.Kind != yaml.ScalarNode {
				return fmt.Errorf("%s:%d: %s: expected single values in the list", f.path, item.Line, key.Value)
			}
			items[i] = item.Value
		}
		given = strings.Join(items, ",")
	default:
		return fmt.Errorf("%s:%d: %s: expected a single value or a list", f.path, value.Line, key.Value)
	}
	if err := f.set.Set(name, given); err != nil {
		return fmt.Errorf("%s:%d: %s: %w", f.path, value.Line, key.Value, err)
	}
	return nil
}

// scalar returns the value of a node as the text for a flag. ok is false if there is
// none. Booleans, numbers and durations are read by etcd's YAML library, with the rules
// of YAML 1.1: yes and on are true, 010 is 8.
func scalar(node *yaml.Node, to flagValue) (given string, ok bool) {
	const quoted = yaml.DoubleQuotedStyle | yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	var value any
	if node.Style&quoted != 0 || yamlv2.Unmarshal([]byte(node.Value), &value) != nil {
		return node.Value, true
	}
	unit := ""
	if _, isSpan := to.(span); isSpan {
		unit = "ns" // durations in etcd's file are nanoseconds
	}
	switch value := value.(type) {
	case nil:
		return "", false
	case bool:
		if _, isBoolean := to.(interface{ IsBoolFlag() bool }); isBoolean {
			return strconv.FormatBool(value), true
		}
	case int, int64, uint64:
		if _, isText := to.(text); !isText {
			return fmt.Sprint(value, unit), true
		}
	case float64:
		if _, isText := to.(text); !isText && value == math.Trunc(value) {
			return strconv.FormatFloat(value, 'f', -1, 64) + unit, true
		}
	}
	return node.Value, true
}
