//go:build !plant_sealed_segment

package plant

// SealedSegment skips the repair of the log after a crash at the end of a segment.
const SealedSegment = false
