package diagnosis

import (
	"slices"
	"strings"
)

// growthLimited names the resources that any member limits, and reports whether there is one.
func (d *diagnosis) growthLimited() bool {
	var limits []string
	for _, h := range d.hosts {
		limits = append(limits, h.Member.GrowthLimits...)
	}
	if len(limits) == 0 {
		return false
	}
	slices.Sort(limits)
	d.add(Finding{
		Where: Cluster, Code: GrowthLimited, Needs: Quota, Next: status, Warning: true,
		What:   "the quota is almost full: " + strings.Join(slices.Compact(limits), ", and ") + d.consumer(),
		Remedy: "stop the client that writes these keys and delete those that are not needed; the limit ends by itself after a compaction. To keep them, raise quota in the inventory and run muster apply",
	})
	return true
}
