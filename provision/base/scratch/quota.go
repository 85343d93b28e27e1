package scratch

// FitsQuota reports whether a database leaves room for writes under a quota, which is negative if there is none.
// The room also covers the error of a computed size.
func FitsQuota(size, quota int64) bool {
	return quota < 0 || size+max(quota/100, min(quota/10, 64<<10)) < quota
}
