//go:build plant_deposed_revoke

package lease

const onlyLeadersRevoke = false
