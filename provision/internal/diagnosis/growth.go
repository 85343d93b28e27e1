package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// growthLimited names the prefixes that any member limits.
func (d *diagnosis) growthLimited() {
	var limits []string
	for _, h := range d.hosts {
		limits = append(limits, h.Member.GrowthLimits...)
	}
	if len(limits) == 0 {
		return
	}
	slices.Sort(limits)
	d.add(Finding{
		Where: Cluster, Code: GrowthLimited, Needs: Quota, Next: status, Warning: true,
		What:   "the quota is almost full: " + strings.Join(slices.Compact(limits), ", and ") + d.consumer(),
		Remedy: "stop the client that writes these keys and delete those that are not needed; the limit ends by itself after a compaction. To keep them, raise quota in the inventory and run muster apply",
	})
}

// usualOldPercent is the share of old versions that a busy cluster has between two compactions.
const usualOldPercent = 10

// freeQuota is the remedy for a quota that is full or almost full.
func (d *diagnosis) freeQuota(m Member) string {
	const shrink = "delete the keys that are not needed (their space is free after the next compaction), or raise quota (or quota-backend-bytes under server.flags) in the inventory and run muster apply"
	compact := fmt.Sprintf("run muster ctl -- compact %d", m.Revision)
	switch {
	case d.Largest == nil:
		return "if old versions fill the quota, " + compact + "; otherwise " + shrink
	case d.Largest.StoreOldPercent > usualOldPercent:
		return fmt.Sprintf("%d%% of the data are old versions: %s; if that frees too little, %s", d.Largest.StoreOldPercent, compact, shrink)
	}
	return "live keys fill the quota: " + shrink
}
