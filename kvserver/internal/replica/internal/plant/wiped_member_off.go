//go:build !plant_wiped_member

package plant

// WipedMember admits a member that has lost its data.
const WipedMember = false
