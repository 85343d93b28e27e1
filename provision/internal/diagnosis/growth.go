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
	limits = slices.Compact(limits)
	f := Finding{
		Where: Cluster, Code: GrowthLimited, Needs: Quota, Next: status, Warning: true,
		What:   "the quota is almost full: " + strings.Join(limits, ", and ") + d.consumer(),
		Remedy: "stop the client that writes these keys and delete those that are not needed; the limit ends by itself after a compaction. To keep them, raise quota in the inventory and run muster apply",
	}
	if len(limits) > 2 {
		f.What = fmt.Sprintf("the quota is almost full, and the growth of %d prefixes is refused%s; %s", len(limits), d.consumer(), strings.Join(limits, "; "))
	}
	if serving := d.serving(); len(serving) > 0 && d.Largest != nil && d.Largest.StoreOldPercent > mostlyOldPercent {
		f.Remedy = fmt.Sprintf("%d%% of the data are old versions: run muster ctl -- compact %d; if one client rewrites its keys too "+
			"often, stop it",
			d.Largest.StoreOldPercent, serving[0].Member.Revision)
	}
	d.add(f)
}

// usualOldPercent is the share of old versions that a busy cluster has between two compactions.
// From mostlyOldPercent on, a compaction frees more than any deletion.
const usualOldPercent, mostlyOldPercent = 10, 50

// freeQuota is the remedy for a quota that is full or almost full.
func (d *diagnosis) freeQuota(m Member) string {
	switch {
	case d.defragHelps(m):
		return defragment
	case m.FileSize > 0:
		return d.freeKeys(m) + "; after a compaction, " + defragment
	}
	return d.freeKeys(m)
}

func (d *diagnosis) freeKeys(m Member) string {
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
