package inventory

import "gopkg.in/yaml.v3"

const (
	// maxRepeated bounds the bytes that the aliases of a file stand for. Each node counts with its
	// text and nodeBytes.
	maxRepeated = 4 * MaxSize
	nodeBytes   = 16
)

// aliasBudget is how many bytes aliases may still repeat.
type aliasBudget int

// exceededBy returns the alias below a node with which the budget ends, or nil. It passes over
// what lies deeper than the decoder goes.
func (b *aliasBudget) exceededBy(n, within *yaml.Node, depth int) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		if within == nil {
			within = n
		}
		n = n.Alias
	}
	if within != nil {
		if *b -= aliasBudget(nodeBytes + len(n.Value)); *b < 0 {
			return within
		}
	}
	if depth > maxDepth {
		return nil
	}
	for _, inner := range n.Content {
		if alias := b.exceededBy(inner, within, depth+1); alias != nil {
			return alias
		}
	}
	return nil
}
