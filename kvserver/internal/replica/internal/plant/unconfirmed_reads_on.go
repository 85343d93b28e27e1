//go:build plant_unconfirmed_reads

package plant

// UnconfirmedReads lets a leader answer reads without asking a quorum.
const UnconfirmedReads = true
