package inventory

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/invopop/jsonschema"

	"muster/kvserver/test/support/manual"
)

// TestInventoryPage compares docs/inventory.md with the schema.
func TestInventoryPage(t *testing.T) {
	var s jsonschema.Schema
	if err := json.Unmarshal(schema(t), &s); err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	describe(&page, "Cluster", &s)
	for _, name := range []string{"Host", "SSH", "Server", "Resources", "Amounts", "PKI", "Backup", "Kubernetes", "APIServer", "Hook"} {
		if s.Definitions[name] == nil {
			t.Fatalf("the schema has no %s", name)
		}
		describe(&page, name, s.Definitions[name])
	}
	manual.CheckGenerated(t, "../../docs/inventory.md", page.String(), *update)
}

func describe(page *strings.Builder, name string, s *jsonschema.Schema) {
	fmt.Fprintf(page, "\n## %s\n\n| key | type | default | meaning |\n|---|---|---|---|\n", name)
	for p := s.Properties.Oldest(); p != nil; p = p.Next() {
		meaning, standard := split(p.Value.Description)
		if slices.Contains(s.Required, p.Key) {
			standard = "required"
		}
		fmt.Fprintf(page, "| `%s` | %s | %s | %s |\n", p.Key, typeOf(p.Value), standard, meaning)
	}
}

var defaultTo = regexp.MustCompile(`\s*Defaults to (.+?)\.(\s|$)`)

// split takes the default out of a comment.
func split(comment string) (meaning, standard string) {
	text := strings.ReplaceAll(strings.Join(strings.Fields(comment), " "), "|", `\|`)
	if found := defaultTo.FindStringSubmatch(text); found != nil {
		standard = strings.NewReplacer(", and to ", "; ", "otherwise to ", "otherwise ").Replace(found[1])
		text = strings.TrimSpace(defaultTo.ReplaceAllString(text, " "))
	}
	return text, standard
}

func typeOf(s *jsonschema.Schema) string {
	if name, found := strings.CutPrefix(s.Ref, "#/$defs/"); found {
		return link(name)
	}
	switch {
	case len(s.Enum) > 0:
		var values []string
		for _, v := range s.Enum {
			values = append(values, fmt.Sprintf("`%v`", v))
		}
		return strings.Join(values, ", ")
	case s.Type == "array":
		return "list of " + typeOf(s.Items)
	case len(s.OneOf) > 0:
		var types []string
		for _, one := range s.OneOf {
			if one.Pattern == "" { // a variable, which is possible everywhere
				types = append(types, typeOf(one))
			}
		}
		return strings.Join(types, " or ")
	case s.Type == "object":
		return "map"
	}
	return s.Type
}

// link leads to the keys of a type. A controller is an address or a Host.
func link(name string) string {
	if name == "Controller" {
		return "address or [Host](#host)"
	}
	return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(name))
}
