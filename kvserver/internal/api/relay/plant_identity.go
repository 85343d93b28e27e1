//go:build plant_lost_identity

package relay

const plantLostIdentity = true
