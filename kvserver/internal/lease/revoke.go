//go:build !plant_deposed_revoke

package lease

// onlyLeadersRevoke is switched off only by the build tag that shows that the
// fault tests notice.
const onlyLeadersRevoke = true
