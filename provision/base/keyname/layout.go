package keyname

import (
	"maps"
	"slices"
	"strings"
)

// Layout has the roots below which kube-apiservers keep their keys: their --etcd-prefix with a
// final slash, sorted. Registry is a root of every layout, also if it is not listed.
type Layout []string

// RootOf returns the root for a value of --etcd-prefix.
func RootOf(etcdPrefix string) string {
	return strings.TrimSuffix("/"+strings.Trim(etcdPrefix, "/"), "/") + "/"
}

// Root returns the longest root that a key begins with; empty if the key is not of Kubernetes.
func (l Layout) Root(key string) (longest string) {
	if strings.HasPrefix(key, Registry) {
		longest = Registry
	}
	for _, root := range l {
		if len(root) > len(longest) && strings.HasPrefix(key, root) {
			longest = root
		}
	}
	return longest
}

// Parse returns what a key belongs to: /registry/pods/default/web-0 to the resource pods and the
// namespace default, /config/web to the prefix /config/.
func (l Layout) Parse(key string) Name { return l.ParseBelow("", key) }

// ParseBelow is Parse for a key that begins with parent. A Prefix then has one part more than parent.
// If the layout has several roots, the Prefix of a resource is its root.
func (l Layout) ParseBelow(parent, key string) Name {
	root := l.Root(key)
	name := parse(root, parent, key)
	if len(l) > 1 && name.Resource != "" {
		name.Prefix = root
	}
	return name
}

// Equal reports whether two layouts give every key the same name.
func (l Layout) Equal(other Layout) bool {
	standard := func(l Layout) bool { return len(l) == 0 || len(l) == 1 && l[0] == Registry }
	return slices.Equal(l, other) || standard(l) && standard(other)
}

// Every kube-apiserver creates these keys at its first start, and never deletes them.
const (
	systemNamespace = "/namespaces/kube-system"
	nodePorts       = "/ranges/servicenodeports"
)

// Markers is a regular expression for the keys that a Detector needs to see.
const Markers = "(" + systemNamespace + "|" + nodePorts + ")$"

// Detector finds the layout of a store from the names of its keys.
type Detector struct{ markers map[string]bool }

// See is called with each key, or with each of its changes in their order.
func (d *Detector) See(key string, exists bool) {
	if !exists {
		delete(d.markers, key)
	} else if strings.HasSuffix(key, systemNamespace) || strings.HasSuffix(key, nodePorts) {
		if d.markers == nil {
			d.markers = map[string]bool{}
		}
		d.markers[strings.Clone(key)] = true
	}
}

// Layout returns the roots that were seen, and that of etcdPrefix unless it is empty.
func (d *Detector) Layout(etcdPrefix string) (l Layout) {
	for _, key := range slices.SortedFunc(maps.Keys(d.markers), func(a, b string) int { return len(a) - len(b) }) {
		// Below another root, the key alone can be an object in a namespace called "namespaces".
		if prefix, ok := strings.CutSuffix(key, systemNamespace); ok && (!slices.Contains(l, l.Root(key)) || d.markers[prefix+nodePorts]) {
			l = append(l, prefix+"/")
		}
	}
	if etcdPrefix != "" {
		l = append(l, RootOf(etcdPrefix))
	}
	slices.Sort(l)
	return slices.Compact(l)
}
