//go:build plant_uncovered_reads

package plant

// UncoveredReads leaves early commits out of the read index.
const UncoveredReads = true
