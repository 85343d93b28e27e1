package ansible

import "gopkg.in/yaml.v3"

// entry is a key of a YAML mapping with its value.
type entry struct {
	key   string
	value *yaml.Node
}

// entries returns the content of a mapping, with what it merges first. The nodes are walked here because the decoder of
// the YAML library compares each key with all others. What is neither a mapping nor empty makes the inventory invalid.
func (in *Inventory) entries(n *yaml.Node, depth int) []entry {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if in.invalid = in.invalid || depth > maxDepth || !in.spend(1+len(n.Content)); in.invalid || n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		in.invalid = true
		return nil
	}
	var merged, own []entry
	for i := 0; i < len(n.Content); i += 2 {
		switch key, value := n.Content[i], n.Content[i+1]; {
		case key.Tag != "!!merge":
			own = append(own, entry{key.Value, value})
		case value.Kind == yaml.SequenceNode:
			for _, source := range value.Content { // the first takes precedence
				merged = append(in.entries(source, depth+1), merged...)
			}
		default:
			merged = append(merged, in.entries(value, depth+1)...)
		}
	}
	return append(merged, own...)
}

// maxDepth ends a mapping that contains itself through an alias.
const maxDepth = 50

func (in *Inventory) addYAML(name string, n *yaml.Node, depth int) {
	for _, part := range in.entries(n, depth) {
		switch part.key {
		case "vars":
			in.group(name).vars.add(in.entries(part.value, depth))
		case "hosts":
			g := in.group(name)
			for _, host := range in.entries(part.value, depth) {
				vars := variables{}
				vars.add(in.entries(host.value, depth))
				in.addHosts(g, host.key, vars)
			}
		case "children":
			for _, child := range in.entries(part.value, depth) {
				in.addChild(in.group(name), child.key)
				in.addYAML(child.key, child.value, depth+1)
			}
		}
	}
}

func (v variables) add(entries []entry) {
	for _, e := range entries {
		n := e.value
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}
		if n.Tag != "!!null" {
			v[e.key] = n.Value
		}
	}
}
