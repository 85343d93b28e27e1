package test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

type schemaNode struct {
	Ref         string `json:"$ref"`
	Description string
	Properties  map[string]*schemaNode
	Items       *schemaNode
	AnyOf       []*schemaNode
	OneOf       []*schemaNode
	Defs        map[string]*schemaNode `json:"$defs"`
}

// TestInventoryManPage compares the page with the schema of the inventory.
func TestInventoryManPage(t *testing.T) {
	const file = "../internal/rootcmd/manpages/muster.yaml.5"
	var root schemaNode
	if text, err := os.ReadFile("../../../examples/inventory.schema.json"); err != nil || json.Unmarshal(text, &root) != nil {
		t.Fatal("the schema cannot be read: ", err)
	}
	var page strings.Builder
	page.WriteString(`.TH MUSTER.YAML 5 "" muster muster
.nh
.SH NAME
muster.yaml \- the inventory of a cluster
.SH DESCRIPTION
.B muster init
writes this file, and
.B muster validate
checks it.
.SH KEYS
`)
	described := map[*schemaNode]string{}
	var visit func(key string, n *schemaNode)
	visit = func(key string, n *schemaNode) {
		if len(n.Properties) > 0 && described[n] != "" {
			fmt.Fprintf(&page, "It has the keys of %s.\n", described[n])
			return
		}
		described[n] = key
		for _, name := range slices.Sorted(maps.Keys(n.Properties)) {
			inner, text := strings.TrimPrefix(key+"."+name, "."), strings.Join(strings.Fields(n.Properties[name].Description), " ")
			fmt.Fprintf(&page, ".TP\n.B %s\n\\&%s\n", inner, strings.ReplaceAll(text, `\`, `\e`))
			visit(inner, n.Properties[name])
		}
		for _, other := range slices.Concat(n.AnyOf, n.OneOf, []*schemaNode{n.Items, root.Defs[path.Base(n.Ref)]}) {
			if other != nil {
				visit(key, other)
			}
		}
	}
	visit("", &root)
	page.WriteString(".SH SEE ALSO\n.BR muster (1),\nand docs/inventory.md in /usr/share/doc/muster\n")
	golden(t, file, page.String())
}

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got {
		t.Errorf("%s differs (%v); -update writes\n%s", file, err, got)
	}
}
