//go:build !unix

package budget

// OpenFiles is 0, because the limit is unknown.
func OpenFiles() int { return 0 }
