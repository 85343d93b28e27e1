package backups

import (
	"cmp"
	"slices"
	"strings"

	"muster/provision/base/keyname"
	"muster/provision/snapshot"
)

// Diff returns the keys that differ between two snapshots, sorted.
func Diff(from, to string) ([]snapshot.Difference, error) {
	all := []snapshot.Difference{}
	err := snapshot.Diff(from, to, func(d snapshot.Difference) { all = append(all, d) })
	slices.SortFunc(all, func(a, b snapshot.Difference) int { return cmp.Compare(a.Key, b.Key) })
	return all, err
}

// CountByGroup counts differences by their group of keys, and then by the kind of change.
func CountByGroup(layout keyname.Layout, all []snapshot.Difference) map[string]map[string]int {
	counts := map[string]map[string]int{}
	for _, d := range all {
		group := groupOf(layout, d.Key)
		if counts[group] == nil {
			counts[group] = map[string]int{}
		}
		counts[group][d.Change]++
	}
	return counts
}

// groupOf returns the resource and the namespace of a key of Kubernetes, and otherwise the first
// part of the key: /registry/pods/default/web-0 belongs to "pods in default".
func groupOf(layout keyname.Layout, key string) string {
	return keyname.Printable(strings.TrimPrefix(layout.Parse(key).String(), "/"))
}
