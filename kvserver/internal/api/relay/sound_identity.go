//go:build !plant_lost_identity

package relay

// plantLostIdentity lets every relayed request run as root, to show that the chaos tests find it.
const plantLostIdentity = false
