package diagnosis

import (
	"maps"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/templates/shellword"
)

// versionSkew finds an upgrade of Kubernetes that has stopped halfway, between two nodes or within one.
func versionSkew(c *cluster) Findings {
	places := map[string][]string{}
	for _, m := range c.APIServerHosts {
		tags := slices.Compact(slices.Sorted(maps.Values(m.Versions)))
		if len(tags) == 1 {
			places[tags[0]] = append(places[tags[0]], m.Name)
			continue
		}
		for _, pod := range slices.Sorted(maps.Keys(m.Versions)) {
			places[m.Versions[pod]] = append(places[m.Versions[pod]], m.Name+" ("+pod+")")
		}
	}
	if len(places) < 2 {
		return nil
	}
	tags := slices.SortedFunc(maps.Keys(places), compareTags)
	var parts []string
	for _, tag := range tags {
		parts = append(parts, tag+" on "+strings.Join(places[tag], ", "))
	}
	upgrade := Command{KubeadmUpgrade, shellword.Join(tags[len(tags)-1])}
	return Findings{{
		Where: Cluster, Code: VersionSkew, Warning: true, Next: upgrade,
		What:   "the versions of the control plane differ: " + strings.Join(parts, "; "),
		Remedy: "finish the upgrade: repeat its script, or run the one that " + upgrade.String() + " prints",
	}}
}

// compareTags puts v1.34.10 after v1.34.9.
func compareTags(a, b string) int {
	first, errFirst := semver.NewVersion(strings.TrimPrefix(a, "v"))
	second, errSecond := semver.NewVersion(strings.TrimPrefix(b, "v"))
	if errFirst != nil || errSecond != nil || first.Equal(*second) {
		return strings.Compare(a, b)
	}
	return first.Compare(*second)
}
