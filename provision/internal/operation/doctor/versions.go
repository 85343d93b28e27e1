package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
)

// mixedVersions reports an upgrade that is not complete. Releases of musterd work together, so
// they are only a warning.
func (d *doctor) mixedVersions() {
	distinct := func(version func(Version) string) []string {
		found := map[string]bool{}
		for _, m := range d.status.Versions {
			found[version(m)] = true
		}
		delete(found, "")
		return slices.Sorted(maps.Keys(found))
	}
	const fix = "run muster apply to install one version, one member at a time"
	if all := distinct(func(m Version) string { return m.Etcd }); len(all) > 1 {
		d.find(diagnosis.InstallationDiffers, "cluster", fmt.Sprintf("the members run %d different versions", len(all)), fix)
	} else if all := distinct(func(m Version) string { return m.Release }); len(all) > 1 {
		d.warn(diagnosis.InstallationDiffers, "cluster", "the members run different releases: "+strings.Join(all, ", "), fix)
	}
}
