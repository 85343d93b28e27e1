package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// growthLimited names the prefixes that any member limits.
func growthLimited(c *cluster) (found Findings) {
	var limits []string
	for _, h := range c.hosts {
		if metrics, ok := h.Metrics.Get(); ok {
			limits = append(limits, metrics.GrowthLimits...)
		}
	}
	if len(limits) == 0 {
		return found
	}
	slices.Sort(limits)
	limits = slices.Compact(limits)
	f := Finding{
		Where: Cluster, Code: GrowthLimited, Needs: Quota, Next: status, Warning: true,
		What:   "the quota is almost full: " + strings.Join(limits, ", and ") + describeConsumer(c),
		Remedy: "stop the client that writes these keys and delete those that are not needed; the limit ends by itself after a compaction. To keep them, raise quota in the inventory and run muster apply",
	}
	if len(limits) > 2 {
		f.What = fmt.Sprintf("the quota is almost full, and the growth of %d prefixes is refused%s; %s", len(limits), describeConsumer(c),
			strings.Join(limits, "; "))
	}
	serving := c.serving()
	if largest, ok := c.Largest.Get(); ok && len(serving) > 0 && largest.StoreOldPercent > mostlyOldPercent {
		f.Remedy = fmt.Sprintf("%d%% of the data are old versions: run muster ctl -- compact %d; if one client rewrites its keys too "+
			"often, stop it",
			largest.StoreOldPercent, serving[0].Revision())
	}
	found = append(found, f)
	return found
}

// usualOldPercent is the share of old versions that a busy cluster has between two compactions.
// From mostlyOldPercent on, a compaction frees more than any deletion.
const usualOldPercent, mostlyOldPercent = 10, 50

// freeQuota is the remedy for a quota that is full or almost full.
func freeQuota(c *cluster, db database) string {
	switch {
	case defragHelps(c, db):
		return defragment
	case db.FileSize > 0:
		return freeKeys(c, db) + "; after a compaction, " + defragment
	}
	return freeKeys(c, db)
}

func freeKeys(c *cluster, db database) string {
	const shrink = "delete the keys that are not needed (their space is free after the next compaction), or raise quota (or quota-backend-bytes under server.flags) in the inventory and run muster apply"
	compact := fmt.Sprintf("run muster ctl -- compact %d", db.revision)
	switch largest, ok := c.Largest.Get(); {
	case !ok:
		return "if old versions fill the quota, " + compact + "; otherwise " + shrink
	case largest.StoreOldPercent > usualOldPercent:
		return fmt.Sprintf("%d%% of the data are old versions: %s; if that frees too little, %s", largest.StoreOldPercent, compact, shrink)
	}
	return "live keys fill the quota: " + shrink
}
