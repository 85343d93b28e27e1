package doctor

import (
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// growthLimit recommends limitGrowth, unless the inventory has decided.
func (d *doctor) growthLimit() {
	unprotected := func(h inventory.Host) bool {
		return h.Server.Binary == "" && h.Server.Flags[serverflag.LimitGrowth] == "" && serverflag.Quota(h.Server.Flags) > 0
	}
	if c := d.run.Cluster; c.LimitGrowth == nil && slices.ContainsFunc(c.Hosts, unprotected) {
		d.warn(diagnosis.NoGrowthLimit, "cluster", "one resource that grows without end would fill the quota and stop all writes",
			"add limitGrowth: true to the inventory and run muster apply; limitGrowth: false ends this warning")
	}
}
